//go:build !(amd64 || arm64) || purego

package cpu

// Prefetch does nothing in this build.
func Prefetch(*uint64) {}
