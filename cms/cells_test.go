package cms_test

import (
	"math"
	"testing"
	"time"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCountsBeyond32Bits(t *testing.T) {
	type counter interface{ CountHash(uint64) uint64 }
	for name, opts := range modes {
		sketch, concurrent, sharded := must(cms.New(0.01, 0.01, opts...)), must(cms.NewConcurrent(0.01, 0.01, opts...)), fourShards(opts...)
		window := must(cms.NewWindow(0.01, 0.01, time.Hour))
		for range 100 {
			sketch.AddHashN(1, 1e9)
			concurrent.AddHashN(1, 1e9)
			sharded.AddHashN(1, 1e9)
			window.AddHashN(1, 1e9)
		}
		restarted := must(cms.New(0.01, 0.01, opts...))
		require.NoError(t, restarted.UnmarshalBinary(must(sketch.MarshalBinary())))
		for _, c := range []counter{sketch, concurrent, sharded, window, concurrent.Snapshot(), sharded.Snapshot(), restarted, testkit.RoundTrip(t, window)} {
			assert.Equal(t, uint64(100e9), c.CountHash(1), "%s %T", name, c)
		}
	}
}

// A large total alone must not change the size or the encoding, or earlier releases could not merge it.
func TestCountersStayNarrow(t *testing.T) {
	const large = math.MaxUint32 - 1
	for name, opts := range modes {
		sketch, other, concurrent := must(cms.New(0.01, 0.01, opts...)), must(cms.New(0.01, 0.01, opts...)), must(cms.NewConcurrent(0.01, 0.01, opts...))
		size := len(must(sketch.MarshalBinary()))
		for h := range uint64(2) {
			sketch.AddHashN(h, large)
			other.AddHashN(h+2, large)
			concurrent.AddHashN(h, large)
		}
		assert.Equal(t, must(sketch.MarshalBinary()), must(concurrent.Snapshot().MarshalBinary()), name)
		require.NoError(t, sketch.Merge(other))
		assert.Len(t, must(sketch.MarshalBinary()), size, name)
	}

	window := must(cms.NewWindow(0.0001, 0.01, time.Minute, cms.WithPanes(2)))
	size := window.SizeBytes()
	for pane := range 6 { // each pane reuses cells that hold an expired count
		for h := range uint64(3) {
			window.AddHashNAt(noon.Add(time.Duration(pane)*time.Minute), h, large)
		}
	}
	assert.Equal(t, size, window.SizeBytes())
}

func TestMixedCounterSizes(t *testing.T) {
	counts := []uint64{7, 3e9, math.MaxUint32, 1 << 40}
	for _, a := range counts {
		for _, b := range counts {
			s, other, both := must(cms.NewSize(16, 3)), must(cms.NewSize(16, 3)), must(cms.NewSize(16, 3))
			s.AddHashN(1, a)
			other.AddHashN(1, b)
			both.AddHashN(1, a+b)
			before := s.Clone()
			if a < b {
				require.ErrorIs(t, s.Subtract(other), cms.ErrIncompatible)
				require.Equal(t, before.SizeBytes(), s.SizeBytes())
			}
			require.NoError(t, s.Merge(other))
			require.Equal(t, must(both.MarshalBinary()), must(s.MarshalBinary()), "%d + %d", a, b)
			require.NoError(t, s.Subtract(other))
			require.True(t, s.Equal(before), "%d + %d - %[2]d", a, b)

			w, theirs := must(cms.NewWindow(0.1, 0.1, time.Hour)), must(cms.NewWindow(0.1, 0.1, time.Hour))
			w.AddHashNAt(noon, 1, a)
			theirs.AddHashNAt(noon, 1, b)
			require.NoError(t, w.Merge(theirs))
			require.Equal(t, a+b, w.CountHashAt(noon, 1))
		}
	}
}
