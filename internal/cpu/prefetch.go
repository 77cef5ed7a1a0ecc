//go:build (amd64 || arm64) && !purego

package cpu

// Prefetch asks the processor for the cache line of p. Unlike a load, it delays neither an atomic
// operation nor any other that follows.
//
//go:noescape
func Prefetch(p *uint64)
