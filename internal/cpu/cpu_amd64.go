//go:build !purego

package cpu

func detectAVX2() bool {
	const osxsave, avx, avx2, xmmAndYmm = 1 << 27, 1 << 28, 1 << 5, 1<<1 | 1<<2
	leaves, _, _, _ := cpuid(0, 0)
	_, _, c, _ := cpuid(1, 0)
	_, b, _, _ := cpuid(7, 0)
	return leaves >= 7 && c&osxsave != 0 && c&avx != 0 && xgetbv()&xmmAndYmm == xmmAndYmm && b&avx2 != 0
}

func cpuid(leaf, sub uint32) (a, b, c, d uint32)

func xgetbv() uint32
