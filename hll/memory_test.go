package hll_test

import (
	"math"
	"testing"
	"time"

	"github.com/distkit/distkit/hll"
	"github.com/stretchr/testify/require"
)

func TestPrecisionIn(t *testing.T) {
	for bytes, want := range map[uint64]int{16: 4, 31: 4, 16 << 10: 14, 1 << 40: 18} {
		p, relative, err := hll.PrecisionIn(bytes)
		require.NoError(t, err)
		require.Equal(t, want, p)
		require.Equal(t, must(hll.New(p)).RelativeError(), relative)
		require.LessOrEqual(t, uint64(must(hll.New(p, hll.WithDense())).SizeBytes()), bytes)
	}
	_, _, err := hll.PrecisionIn(15)
	require.EqualError(t, err, "hll: memory is 15 bytes, want at least 16")
}

// Memory and RelativeError must agree with the size and error of real sketches.
func TestMemoryMatchesSizeBytes(t *testing.T) {
	redis := hll.NewRedis()
	redis.AddString("a")
	for _, c := range []struct {
		kind                       hll.Kind
		minPrecision, maxPrecision int
		make                       func(p int) (bytes int, relativeError float64)
	}{
		{hll.KindSketch, 4, 18, func(p int) (int, float64) {
			s := must(hll.New(p, hll.WithDense()))
			return s.SizeBytes(), s.RelativeError()
		}},
		{hll.KindExaLogLog, 2, 20, func(p int) (int, float64) {
			e := must(hll.NewExaLogLog(p, hll.WithDense()))
			return e.SizeBytes(), e.RelativeError()
		}},
		{hll.KindWindow, 4, 18, func(p int) (int, float64) {
			w := must(hll.NewWindow(p, time.Hour, hll.WithDense()))
			return w.SizeBytes(), w.Snapshot().RelativeError()
		}},
		{hll.KindRedis, 14, 14, func(int) (int, float64) { return redis.SizeBytes(), 0.00812 }},
	} {
		for p := c.minPrecision; p <= c.maxPrecision; p++ {
			wantBytes, wantError := c.make(p)
			bytes, precision, err := hll.Memory(c.kind, 1.0001*wantError)
			require.NoError(t, err)
			require.Equal(t, p, precision, c.kind)
			require.EqualValues(t, wantBytes, bytes, c.kind)
			for _, more := range []uint64{0, bytes - 1} {
				relative, precision, err := hll.RelativeError(c.kind, bytes+more)
				require.NoError(t, err)
				require.Equal(t, p, precision, c.kind)
				require.InEpsilon(t, wantError, relative, 1e-3)
			}
		}
		_, _, err := hll.RelativeError(c.kind, 15)
		require.ErrorContains(t, err, "hll: memory is 15 bytes, want at least")
		for _, low := range []float64{0, -1, 1e-5, math.NaN()} {
			_, _, err = hll.Memory(c.kind, low)
			require.ErrorContains(t, err, "hll: relative error is ")
		}
	}
	_, _, err := hll.Memory("LogLog", 0.1)
	require.EqualError(t, err, `hll: sketch kind is "LogLog", want Sketch, ExaLogLog, Window or Redis`)
	_, _, err = hll.RelativeError("", 100)
	require.EqualError(t, err, `hll: sketch kind is "", want Sketch, ExaLogLog, Window or Redis`)
}

// Interleaving adds, queries and merges must never make a sketch larger than its dense size, and
// queries must not modify it.
func TestMemoryStaysBounded(t *testing.T) {
	const p = 10
	s, total := must(hll.New(p)), must(hll.New(p))
	e := must(hll.NewExaLogLog(p - 2))
	for i := range uint64(20_000) {
		s.AddHash(i)
		e.AddHash(i)
		before := s.Clone()
		s.Estimate()
		s.Bounds(2)
		require.True(t, s.Equal(before))
		if i%16 == 0 {
			require.NoError(t, total.Merge(s))
		}
		require.LessOrEqual(t, s.SizeBytes(), 1<<p)
		require.LessOrEqual(t, total.SizeBytes(), 1<<p)
		require.LessOrEqual(t, e.SizeBytes(), 4<<(p-2))
	}
	checkSketch(t, total)
}
