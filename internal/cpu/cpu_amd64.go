//go:build !purego

package cpu

func detectAVX2() bool {
	const (
		osxsave   = 1 << 27     // in ECX of leaf 1
		avx       = 1 << 28     // in ECX of leaf 1
		avx2      = 1 << 5      // in EBX of leaf 7
		xmmAndYmm = 1<<1 | 1<<2 // in XCR0: the operating system saves these registers
	)
	maxLeaf, _, _, _ := cpuid(0, 0)
	_, _, ecx, _ := cpuid(1, 0)
	_, ebx, _, _ := cpuid(7, 0)
	if maxLeaf < 7 || ecx&osxsave == 0 || ecx&avx == 0 {
		return false
	}
	return xgetbv()&xmmAndYmm == xmmAndYmm && ebx&avx2 != 0
}

func cpuid(leaf, sub uint32) (a, b, c, d uint32)

func xgetbv() uint32
