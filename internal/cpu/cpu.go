// Package cpu provides CPU feature detection and a prefetch instruction.
package cpu

// AVX2 reports whether the processor supports AVX2 and the operating system saves its registers. It
// is false with the build tag purego. Only tests change it, to run the portable code.
var AVX2 = detectAVX2()
