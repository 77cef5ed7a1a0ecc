package bloom_test

import (
	"math"
	"testing"
	"time"

	"github.com/distkit/distkit/bloom"
	"github.com/stretchr/testify/require"
)

func TestMemoryMatchesSizeBytes(t *testing.T) {
	for _, n := range []uint64{1, 10, 5000} {
		for _, p := range []float64{0.1, 0.01, 1e-4} {
			hashes := make([]uint64, n)
			grown := must(bloom.NewScalable(max(n/1000, 1), p))
			for i := range hashes {
				hashes[i] = uint64(i)
				grown.AddHash(uint64(i))
			}
			for kind, f := range map[bloom.Kind]interface{ SizeBytes() int }{
				bloom.KindFilter:   must(bloom.New(n, p)),
				bloom.KindClassic:  must(bloom.NewClassic(n, p)),
				bloom.KindCounting: must(bloom.NewCounting(n, p)),
				bloom.KindStatic:   must(bloom.NewStatic(hashes, p)),
				bloom.KindScalable: grown,
				bloom.KindRotating: must(bloom.NewRotating(n, p)),
				bloom.KindWindow:   must(bloom.NewRotating(n, p, bloom.WithWindow(time.Hour))),
			} {
				bytes := must(bloom.Memory(kind, n, p))
				require.EqualValues(t, f.SizeBytes(), bytes, "%s of %d keys at %g", kind, n, p)
				rate := must(bloom.Rate(kind, n, bytes))
				require.LessOrEqual(t, rate, 1.01*p, "%s of %d keys at %g", kind, n, p)
				require.LessOrEqual(t, must(bloom.Memory(kind, n, rate)), bytes)
			}
		}
	}
	for want, call := range map[string]func() (uint64, error){
		"bloom: number of keys is 0, want at least 1":              func() (uint64, error) { return bloom.Memory(bloom.KindFilter, 0, 0.1) },
		`bloom: filter kind is "Cuckoo", want Filter, Classic`:     func() (uint64, error) { return bloom.Memory("Cuckoo", 1, 0.1) },
		"bloom: false-positive rate is 1e-07, want at least 1e-06": func() (uint64, error) { return bloom.Memory(bloom.KindFilter, 1, 1e-7) },
		"bloom: false-positive rate is 0, want 0 < p < 1":          func() (uint64, error) { return bloom.Memory(bloom.KindStatic, 1, 0) },
		"bloom: memory is 100 bytes, want at least 4064 for 10000 ": func() (uint64, error) {
			_, err := bloom.Rate(bloom.KindFilter, 10_000, 100)
			return 0, err
		},
	} {
		_, err := call()
		require.ErrorContains(t, err, want)
	}
}

// No kind of filter supports 2^40 keys. Larger counts must fail too, and not overflow to a small
// size.
func TestMemoryTooManyKeys(t *testing.T) {
	for _, kind := range []bloom.Kind{
		bloom.KindFilter, bloom.KindClassic, bloom.KindCounting, bloom.KindStatic, bloom.KindScalable, bloom.KindRotating, bloom.KindWindow,
	} {
		for log := 40; log <= 64; log++ {
			n := uint64(1)<<log - 1
			bytes, err := bloom.Memory(kind, n, 0.01)
			require.ErrorContains(t, err, "want at most 2^", "%s of %d keys", kind, n)
			require.Zero(t, bytes)
			_, err = bloom.Rate(kind, n, math.MaxUint64)
			require.Error(t, err)
		}
	}
}
