package bloom_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var midnight = time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)

func windowed(n uint64, d time.Duration, opts ...bloom.Option) *bloom.Rotating {
	return must(bloom.NewRotating(n, 0.01, append(opts, bloom.WithWindow(d))...))
}

// addRange adds the keys from lo up to hi.
func addRange(r *bloom.Rotating, at time.Time, lo, hi uint64) *bloom.Rotating {
	for h := lo; h < hi; h++ {
		r.AddHashAt(at, h)
	}
	return r
}

// countRange returns how many of the keys from lo up to hi are present.
func countRange(r *bloom.Rotating, at time.Time, lo, hi uint64) (n int) {
	for h := lo; h < hi; h++ {
		if r.ContainsHashAt(at, h) {
			n++
		}
	}
	return n
}

// Up to 7n distinct keys arrive per window, evenly or in bursts, with repeats, restarts and copies.
func TestRotatingOverload(t *testing.T) {
	for seed := range testkit.Seeds(t, testkit.Size[uint64](t, 9, 30)) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		n, panes := []uint64{1, 10, 300}[seed%3], bloom.WithPanes(2+rnd.IntN(4))
		r := windowed(n, time.Hour, panes)
		usual := r.SizeBytes()
		perWindow, burst := int(n)*(2+rnd.IntN(6)), []int{1, int(n)}[rnd.IntN(2)]
		now, keys := midnight, []uint64(nil)
		for i := range 5 * perWindow {
			if i%burst == 0 {
				now = now.Add(time.Hour*time.Duration(burst)/time.Duration(perWindow) + 1)
			}
			h := rnd.Uint64()
			if i > 0 && rnd.IntN(10) == 0 {
				h = keys[rnd.IntN(i)]
			}
			keys = append(keys, h)
			known := r.ContainsHashAt(now, h)
			require.Equal(t, !known, r.AddHashAt(now, h), "result of add %d", i)
			if oldest := i/burst*burst - perWindow + burst; oldest >= 0 {
				require.True(t, r.ContainsHashAt(now, keys[oldest+i%burst]), "key %d expired early", oldest+i%burst)
			}
			require.LessOrEqual(t, r.SizeBytes(), 13*usual)
			if rnd.IntN(perWindow) == 0 {
				var b bytes.Buffer
				must(r.WriteTo(&b))
				encoded := must(r.MarshalBinary())
				require.Equal(t, encoded, b.Bytes())
				restarted := windowed(n, time.Hour, panes)
				must(restarted.ReadFrom(&b))
				require.True(t, restarted.Equal(r))
				r = restarted.Clone()
				restarted.RotateAt(now)
				restarted.AddHashAt(now.Add(time.Hour), 1)
				require.Equal(t, must(r.MarshalBinary()), encoded, "a clone must share no overflow filter")
			}
		}
	}
}

func TestRotatingOverloadAccuracy(t *testing.T) {
	const n = 5000
	r := addRange(windowed(n, time.Hour), midnight, 0, 7*n)
	now := midnight.Add(time.Hour)
	addRange(r, now, 7*n, 14*n)
	require.Equal(t, 14*n, countRange(r, now, 0, 14*n))
	rate := float64(countRange(r, now, 1e6, 1e6+200_000)) / 200_000
	assert.Less(t, rate, 0.012)
	assert.InEpsilon(t, rate, r.EstimatedFPRAt(now), 0.15)
	assert.InEpsilon(t, 14*n, r.EstimatedCountAt(now), 0.05)
}

func TestRotatingFloodMemory(t *testing.T) {
	const n = 100
	for name, drain := range map[string]func(r *bloom.Rotating){
		"time passes": func(r *bloom.Rotating) { r.AddHashAt(midnight.Add(2*time.Hour), 1) },
		"RotateAt": func(r *bloom.Rotating) {
			r.RotateAt(midnight.Add(time.Minute))
			assert.True(t, r.ContainsHashAt(midnight.Add(time.Minute), 2*n), "an overflow key after one rotation")
			r.RotateAt(midnight.Add(2 * time.Minute))
		},
		"Reset": (*bloom.Rotating).Reset,
	} {
		r := windowed(n, time.Hour)
		usual := r.SizeBytes()
		addRange(r, midnight, 0, 1000*n)
		assert.Equal(t, 13*usual, r.SizeBytes(), name)
		assert.Equal(t, n, countRange(r, midnight, 999*n, 1000*n), "the newest keys")
		drain(r)
		assert.Equal(t, usual, r.SizeBytes(), name)
	}
}

func TestRotatingOverflowWithMaxBytes(t *testing.T) {
	const n = 1000
	usual := windowed(n, time.Hour).SizeBytes()
	for limit, want := range map[int]int{usual: usual, 4 * usual: usual, 5 * usual: 4 * usual, 14 * usual: 13 * usual} {
		create := func() *bloom.Rotating { return windowed(n, time.Hour, bloom.WithMaxBytes(uint64(limit))) }
		r := addRange(create(), midnight, 0, 20*n)
		assert.Equal(t, want, r.SizeBytes(), "limit of %d bytes", limit)
		assert.NoError(t, create().UnmarshalBinary(must(r.MarshalBinary())))
	}
}

func TestRotatingRestartWithNewSettings(t *testing.T) {
	const n = 1000
	for name, opts := range map[string][]bloom.Option{
		"plain": nil, "secret": {bloom.WithSecret(testkit.Secret([16]byte{1}))}, "size limit": {bloom.WithMaxBytes(1 << 20)},
	} {
		saved := must(addRange(windowed(n, time.Hour, opts...), midnight, 0, 2*n).MarshalBinary())
		for change, create := range map[string]func() *bloom.Rotating{
			"capacity":       func() *bloom.Rotating { return windowed(10*n, time.Hour, opts...) },
			"one more key":   func() *bloom.Rotating { return windowed(n+1, time.Hour, opts...) },
			"longer window":  func() *bloom.Rotating { return windowed(n, 5*time.Hour, opts...) },
			"shorter window": func() *bloom.Rotating { return windowed(n, time.Minute, opts...) },
			"panes":          func() *bloom.Rotating { return windowed(n, time.Hour, append(opts, bloom.WithPanes(5))...) },
		} {
			t.Run(name+"/"+change, func(t *testing.T) {
				first, r := create(), create()
				require.NoError(t, first.UnmarshalBinary(saved))
				require.NoError(t, r.UnmarshalBinary(must(first.MarshalBinary())), "a second restart")
				now := midnight.Add(time.Hour)
				require.Equal(t, 2*n, countRange(r, now, 0, 2*n))
				require.False(t, r.AddHashAt(now, 7), "a redelivered key is not new")
				if change == "longer window" {
					require.Equal(t, 2*n, countRange(r, midnight.Add(5*time.Hour), 0, 2*n), "stored keys get the new window")
				}

				now = midnight.Add(24 * time.Hour)
				require.True(t, addRange(r, now, 0, 5).Equal(addRange(create(), now, 0, 5)), "only the new settings remain")
			})
		}
	}
}

func TestRotatingRestartWithStoredSettings(t *testing.T) {
	secret := bloom.WithSecret(testkit.Secret([16]byte{1}))
	for name, c := range map[string]struct{ saved, receiver *bloom.Rotating }{
		"smallest receiver": {windowed(1000, time.Hour, secret), windowed(1, time.Hour, secret)},
		"lower capacity":    {windowed(1000, time.Hour), windowed(500, time.Hour)},
	} {
		require.NoError(t, c.receiver.UnmarshalBinary(must(addRange(c.saved, midnight, 0, 100).MarshalBinary())), name)
		assert.True(t, c.receiver.Equal(c.saved), name)
	}
}

// Neither the stored settings nor the receiver's would be right, so decoding must fail and name the cause.
func TestRotatingRestartWithConflictingSettings(t *testing.T) {
	secret := bloom.WithSecret(testkit.Secret([16]byte{1}))
	size := windowed(2000, time.Hour).SizeBytes()
	for want, c := range map[string]struct{ saved, receiver *bloom.Rotating }{
		"stored window is 24h0m0s, but the receiver was created with 1h0m0s": {windowed(1000, 24*time.Hour, secret), windowed(1, time.Hour, secret)},
		"stored window is 1h0m0s, but the receiver was created with 0s":      {windowed(1000, time.Hour, secret), must(bloom.NewRotating(5000, 0.01, secret))},
		fmt.Sprintf("WithMaxBytes is %d, which leaves no room", size):        {windowed(1000, time.Hour), windowed(2000, time.Hour, bloom.WithMaxBytes(uint64(size)))},
	} {
		err := c.receiver.UnmarshalBinary(must(addRange(c.saved, midnight, 0, 100).MarshalBinary()))
		assert.ErrorIs(t, err, bloom.ErrIncompatible)
		assert.ErrorContains(t, err, want)
	}
}

func TestRotatingCorruptNesting(t *testing.T) {
	// nest returns a filter with two panes of one block, followed by inner.
	nest := func(flags uint8, inner []byte) []byte {
		h := codec.Header{Kind: codec.BloomRotating, Must: flags, Align: 6, Params: []uint64{1, 2, 0, 5, 0, 0, uint64(time.Hour), 0, 0}}
		b := append(codec.AppendHeader(nil, h, 64+len(inner)), make([]byte, 64)...)
		return codec.AppendSum(append(b, inner...), 0)
	}
	deep := nest(1, nil)
	for range 16 {
		deep = nest(3, deep)
	}
	require.NoError(t, new(bloom.Rotating).UnmarshalBinary(deep))
	for want, data := range map[string][]byte{
		"more than 16 nested filters": nest(3, deep),
		"has no start time":           nest(3, nest(0, nil)),
		"and a nested filter":         nest(3, nil),
		"want 64":                     nest(1, nest(1, nil)),
		"corrupt encoding":            nest(3, make([]byte, 200)),
	} {
		err := new(bloom.Rotating).UnmarshalBinary(data)
		assert.ErrorIs(t, err, bloom.ErrCorrupt, want)
		assert.ErrorContains(t, err, want)
	}
}
