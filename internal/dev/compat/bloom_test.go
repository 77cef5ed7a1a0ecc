package compat

import (
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/bloom"
)

// queryFilter records which keys a filter contains, both before and after adding more keys. This
// checks that a decoded filter handles updates the same way as the original.
func queryFilter[F interface {
	ContainsString(key string) bool
	Bits() uint64
}](out *queryResults, f F,
) {
	out.add("bits", f.Bits())
	if e, ok := any(f).(interface {
		EstimatedCount() float64
		EstimatedFPR() float64
	}); ok {
		out.add("estimated count and rate", e.EstimatedCount(), e.EstimatedFPR())
	}
	out.members("members", f.ContainsString)
	if g, ok := any(f).(interface{ AddString(key string) bool }); ok {
		for i := 50; i < 90; i += 2 {
			g.AddString(key(i))
		}
		out.members("members after more were added", f.ContainsString)
	}
}

// withKeys adds the first n test keys to f and returns f.
func withKeys[F interface{ AddString(key string) bool }](f F, n int) F {
	for i := range n {
		f.AddString(key(i))
	}
	return f
}

// zero returns a pointer to a zero T, for use as a decoding target.
func zero[T any]() *T { return new(T) }

func bloomSubjects() []subject {
	withSecret := bloom.WithSecret(secret)
	noOverflow := bloom.WithMaxBytes(200) // an overloaded Rotating then expires keys early, as the recorded results show
	return slices.Concat(
		encodings(
			value("bloom/filter", func() *bloom.Filter {
				return withKeys(must(bloom.New(100, 0.01)), 40)
			}, zero, queryFilter),
			value("bloom/filter-empty", func() *bloom.Filter {
				return must(bloom.New(1, 0.5))
			}, zero, queryFilter),
			value("bloom/filter-overfull", func() *bloom.Filter {
				return withKeys(must(bloom.New(10, 0.1)), 60)
			}, zero, queryFilter),
			value("bloom/filter-power-of-two", func() *bloom.Filter {
				return withKeys(must(bloom.New(100, 0.001, bloom.WithPowerOfTwo())), 40)
			}, zero, queryFilter),
			value("bloom/filter-parquet-hashes", func() *bloom.Filter {
				return withKeys(must(bloom.NewParquet(100, 0.01)), 40)
			}, zero, queryFilter),
			value("bloom/filter-compact", func() *bloom.Filter {
				return withKeys(must(bloom.New(1000, 0.001, bloom.WithPowerOfTwo())), 40).Compact(0.01)
			}, zero, queryFilter),
			value("bloom/filter-secret", func() *bloom.Filter {
				return withKeys(must(bloom.New(100, 0.01, withSecret)), 40)
			}, func() *bloom.Filter { return must(bloom.New(1, 0.5, withSecret)) }, queryFilter),
		),
		[]subject{parquetSubject()},
		encodings(
			value("bloom/classic", func() *bloom.Classic {
				return withKeys(must(bloom.NewClassic(100, 0.01)), 40)
			}, zero, queryFilter),
			value("bloom/classic-empty", func() *bloom.Classic {
				return must(bloom.NewClassic(1, 0.5))
			}, zero, queryFilter),
			value("bloom/classic-secret", func() *bloom.Classic {
				return withKeys(must(bloom.NewClassic(100, 1e-6, withSecret)), 40)
			}, func() *bloom.Classic { return must(bloom.NewClassic(1, 0.5, withSecret)) }, queryFilter),
		),
		encodings(
			value("bloom/counting", func() *bloom.Counting {
				return withRemovals(must(bloom.NewCounting(50, 0.01)))
			}, zero, queryCounting),
			value("bloom/counting-empty", func() *bloom.Counting {
				return must(bloom.NewCounting(1, 0.5))
			}, zero, queryCounting),
			value("bloom/counting-secret", func() *bloom.Counting {
				return withRemovals(must(bloom.NewCounting(50, 0.01, withSecret)))
			}, func() *bloom.Counting { return must(bloom.NewCounting(1, 0.5, withSecret)) }, queryCounting),
		),
		encodings(
			value("bloom/scalable", func() *bloom.Scalable {
				return withKeys(must(bloom.NewScalable(8, 0.01)), 45)
			}, zero, queryScalable),
			value("bloom/scalable-empty", func() *bloom.Scalable {
				return must(bloom.NewScalable(8, 0.01))
			}, zero, queryScalable),
			value("bloom/scalable-secret", func() *bloom.Scalable {
				return withKeys(must(bloom.NewScalable(8, 0.01, withSecret)), 20)
			}, func() *bloom.Scalable { return must(bloom.NewScalable(1, 0.5, withSecret)) }, queryScalable),
		),
		encodings(
			value("bloom/rotating", func() *bloom.Rotating {
				return withKeys(must(bloom.NewRotating(20, 0.01)), 45)
			}, zero, queryRotating),
			value("bloom/rotating-empty", func() *bloom.Rotating {
				return must(bloom.NewRotating(1, 0.5))
			}, zero, queryRotating),
			value("bloom/rotating-window", func() *bloom.Rotating {
				return withKeyPerMinute(must(bloom.NewRotating(40, 0.01, bloom.WithWindow(time.Hour), bloom.WithPanes(4))))
			}, zero, queryRotating),
			value("bloom/rotating-overflow", func() *bloom.Rotating {
				f := must(bloom.NewRotating(10, 0.01, bloom.WithWindow(time.Hour)))
				for i := range 45 {
					f.AddStringAt(start, key(i))
				}
				return f
			}, zero, queryRotating),
			value("bloom/rotating-resized", func() *bloom.Rotating {
				old := withKeyPerMinute(must(bloom.NewRotating(40, 0.01, bloom.WithWindow(time.Hour), withSecret)))
				f := must(bloom.NewRotating(80, 0.01, bloom.WithWindow(2*time.Hour), withSecret))
				return must(f, f.UnmarshalBinary(must(old.MarshalBinary())))
			}, func() *bloom.Rotating {
				return must(bloom.NewRotating(1, 0.5, withSecret, bloom.WithWindow(2*time.Hour), bloom.WithPanes(2)))
			}, queryRotating),
			value("bloom/rotating-secret", func() *bloom.Rotating {
				return withKeyPerMinute(must(bloom.NewRotating(40, 0.01, bloom.WithWindow(time.Hour), withSecret, noOverflow)))
			}, func() *bloom.Rotating {
				return must(bloom.NewRotating(1, 0.5, withSecret, noOverflow, bloom.WithWindow(time.Hour), bloom.WithPanes(2)))
			}, queryRotating),
		),
		encodings(
			value("bloom/static", func() *bloom.Static {
				return must(bloom.NewStatic(hashes(40, distkit.HashString), 0.01))
			}, zero, queryFilter),
			value("bloom/static-empty", func() *bloom.Static {
				return must(bloom.NewStatic(nil, 0.01))
			}, zero, queryFilter),
			value("bloom/static-precise", func() *bloom.Static {
				return must(bloom.NewStatic(hashes(60, distkit.HashString), 1e-9))
			}, zero, queryFilter),
			value("bloom/static-secret", func() *bloom.Static {
				return must(bloom.NewStatic(hashes(40, secret.HashString), 0.01, withSecret))
			}, func() *bloom.Static { return must(bloom.NewStatic(nil, 0.5, withSecret)) }, queryFilter),
		),
	)
}

// hashes returns the hashes of the first n test keys.
func hashes(n int, hash func(string) uint64) []uint64 {
	hs := make([]uint64, n)
	for i := range hs {
		hs[i] = hash(key(i))
	}
	return hs
}

// parquetSubject returns the subject for a filter in raw Parquet format, which has no envelope.
func parquetSubject() subject {
	return subject{
		name: "bloom/parquet",
		write: func(t *testing.T) []byte {
			return must(withKeys(must(bloom.NewParquet(100, 0.01)), 40).AppendParquet(nil))
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			queryFilter(out, must(bloom.FromParquet(encoded)))
		},
	}
}

// withRemovals adds the i-th key i times, and then removes key 5 three times.
func withRemovals(f *bloom.Counting) *bloom.Counting {
	for i := range 20 {
		for range i {
			f.AddString(key(i))
		}
	}
	for range 3 {
		f.RemoveString(key(5))
	}
	return f
}

func queryCounting(out *queryResults, f *bloom.Counting) {
	counts := make([]any, 30)
	for i := range counts {
		counts[i] = f.CountString(key(i))
	}
	out.add("counts", counts...)
	out.add("removed", f.RemoveString(key(2)), f.RemoveString(key(2)), f.RemoveString(key(2)))
	queryFilter(out, f)
}

func queryScalable(out *queryResults, f *bloom.Scalable) {
	out.add("layers", f.Layers())
	queryFilter(out, f)
	out.add("layers", f.Layers())
}

// withKeyPerMinute adds 75 keys at one-minute intervals.
func withKeyPerMinute(f *bloom.Rotating) *bloom.Rotating {
	for i := range 75 {
		f.AddStringAt(start.Add(time.Duration(i)*time.Minute), key(i))
	}
	return f
}

func queryRotating(out *queryResults, f *bloom.Rotating) {
	out.add("bits", f.Bits())
	for _, minutes := range []time.Duration{0, 75, 90, 110, 1000} {
		at := start.Add(minutes * time.Minute)
		out.members("members at "+at.Format(time.TimeOnly), func(key string) bool { return f.ContainsStringAt(at, key) })
	}
	for i := 50; i < 60; i++ {
		f.AddStringAt(start.Add(100*time.Minute), key(i))
	}
	out.members("members after more were added", func(key string) bool { return f.ContainsStringAt(start.Add(100*time.Minute), key) })
}
