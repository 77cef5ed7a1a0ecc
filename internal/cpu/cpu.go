// Package cpu provides CPU feature detection and prefetch instructions.
package cpu

// AVX2 reports whether both the CPU and the operating system support AVX2. It is always false with
// the purego build tag. Only tests may modify it, to exercise the portable code.
var AVX2 = detectAVX2()
