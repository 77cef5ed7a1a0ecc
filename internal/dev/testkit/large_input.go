package testkit

import (
	"fmt"
	"strings"
	"testing"
)

// LargeInput is a large, repetitive input from another machine.
type LargeInput struct {
	Name string
	// N is the number of repetitions in the smaller of the two inputs that are compared.
	N int
	// Prepare builds an input with n repetitions. It returns the input's size in bytes, and a
	// function that processes the input once and returns any error that its sender or a log would see.
	Prepare func(t testing.TB, n int) (size int, process func() error)
	// Limited exempts the input from maxAllocRatio, because a limit applies before it is processed.
	Limited bool
}

const (
	// maxAllocRatio is the number of bytes that may be allocated per input byte. net/http's own
	// parsing can cost as much.
	maxAllocRatio = 50
	// maxErrorLen is enough for a message that quotes 100 bytes in their longest escaped form.
	maxErrorLen = 600
)

// TestLargeInputs checks that each input's allocations are proportional to its size, and that
// errors quote only a small part of it. The test must not run in parallel with others.
func TestLargeInputs(t *testing.T, inputs []LargeInput) {
	for _, in := range inputs {
		t.Run(in.Name, func(t *testing.T) { in.check(t) })
	}
}

func (in LargeInput) check(t testing.TB) {
	small := in.allocRatio(t, in.N)
	large := in.allocRatio(t, 10*in.N)
	t.Logf("%.1f bytes allocated per input byte, and %.1f at ten times the size", small, large)
	// Slices and maps grow in steps, so the ratio varies even if the cost is linear.
	if large > 2*small+1 {
		t.Errorf("allocations grow faster than the input: %.1f bytes per input byte, and %.1f at ten times the size", small, large)
	}
	if large >= maxAllocRatio && !in.Limited {
		t.Errorf("allocations are %.0f times the input, want less than %d", large, maxAllocRatio)
	}
}

// allocRatio processes an input with n repetitions, and returns the bytes allocated per input byte.
func (in LargeInput) allocRatio(t testing.TB, n int) float64 {
	var size int
	var err error
	allocated := WithoutNewThreads(func() uint64 {
		var process func() error
		size, process = in.Prepare(t, n)
		return AllocatedBytes(func() { err = process() })
	})
	if err != nil && len(err.Error()) > maxErrorLen {
		t.Errorf("error has %d bytes, want at most %d: %.100v", len(err.Error()), maxErrorLen, err)
	}
	return float64(allocated) / float64(size)
}

// BenchmarkLargeInputs times each input at both sizes. Their throughput is similar unless the time
// grows faster than the input.
func BenchmarkLargeInputs(b *testing.B, inputs []LargeInput) {
	for _, in := range inputs {
		for _, n := range []int{in.N, 10 * in.N} {
			b.Run(fmt.Sprintf("input=%s/n=%d", in.Name, n), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					b.StopTimer()
					size, process := in.Prepare(b, n)
					b.SetBytes(int64(size))
					b.StartTimer()
					_ = process() // many inputs are malformed on purpose
				}
			})
		}
	}
}

// Numbered concatenates the results of formatting 0 to n-1 with format.
func Numbered(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}
