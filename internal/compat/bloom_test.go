package compat

import (
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/bloom"
)

// askFilter records which keys a filter contains, and again after more keys were added.
// A decoded filter must continue like the one that was stored.
func askFilter[F interface {
	ContainsString(key string) bool
	Bits() uint64
}](a *answers, f F,
) {
	a.add("bits", f.Bits())
	if e, ok := any(f).(interface {
		EstimatedCount() float64
		EstimatedFPR() float64
	}); ok {
		a.add("estimated count and rate", e.EstimatedCount(), e.EstimatedFPR())
	}
	a.members("members", f.ContainsString)
	if g, ok := any(f).(interface{ AddString(key string) bool }); ok {
		for i := 50; i < 90; i += 2 {
			g.AddString(key(i))
		}
		a.members("members after more were added", f.ContainsString)
	}
}

// withKeys adds the first n keys.
func withKeys[F interface{ AddString(key string) bool }](f F, n int) F {
	for i := range n {
		f.AddString(key(i))
	}
	return f
}

// zero returns a zero value to decode into.
func zero[T any]() *T { return new(T) }

func bloomSubjects() []subject {
	secretly := bloom.WithSecret(secret)
	return slices.Concat(
		encodings(
			value("bloom/filter", func() *bloom.Filter {
				return withKeys(must(bloom.New(100, 0.01)), 40)
			}, zero, askFilter),
			value("bloom/filter-empty", func() *bloom.Filter {
				return must(bloom.New(1, 0.5))
			}, zero, askFilter),
			value("bloom/filter-overfull", func() *bloom.Filter {
				return withKeys(must(bloom.New(10, 0.1)), 60)
			}, zero, askFilter),
			value("bloom/filter-power-of-two", func() *bloom.Filter {
				return withKeys(must(bloom.New(100, 0.001, bloom.WithPowerOfTwo())), 40)
			}, zero, askFilter),
			value("bloom/filter-parquet-hashes", func() *bloom.Filter {
				return withKeys(must(bloom.NewParquet(100, 0.01)), 40)
			}, zero, askFilter),
			value("bloom/filter-compact", func() *bloom.Filter {
				return withKeys(must(bloom.New(1000, 0.001, bloom.WithPowerOfTwo())), 40).Compact(0.01)
			}, zero, askFilter),
			value("bloom/filter-secret", func() *bloom.Filter {
				return withKeys(must(bloom.New(100, 0.01, secretly)), 40)
			}, func() *bloom.Filter { return must(bloom.New(1, 0.5, secretly)) }, askFilter),
		),
		[]subject{filterBytes()},
		encodings(
			value("bloom/classic", func() *bloom.Classic {
				return withKeys(must(bloom.NewClassic(100, 0.01)), 40)
			}, zero, askFilter),
			value("bloom/classic-empty", func() *bloom.Classic {
				return must(bloom.NewClassic(1, 0.5))
			}, zero, askFilter),
			value("bloom/classic-secret", func() *bloom.Classic {
				return withKeys(must(bloom.NewClassic(100, 1e-6, secretly)), 40)
			}, func() *bloom.Classic { return must(bloom.NewClassic(1, 0.5, secretly)) }, askFilter),
		),
		encodings(
			value("bloom/counting", func() *bloom.Counting {
				return counted(must(bloom.NewCounting(50, 0.01)))
			}, zero, askCounting),
			value("bloom/counting-empty", func() *bloom.Counting {
				return must(bloom.NewCounting(1, 0.5))
			}, zero, askCounting),
			value("bloom/counting-secret", func() *bloom.Counting {
				return counted(must(bloom.NewCounting(50, 0.01, secretly)))
			}, func() *bloom.Counting { return must(bloom.NewCounting(1, 0.5, secretly)) }, askCounting),
		),
		encodings(
			value("bloom/scalable", func() *bloom.Scalable {
				return withKeys(must(bloom.NewScalable(8, 0.01)), 45)
			}, zero, askScalable),
			value("bloom/scalable-empty", func() *bloom.Scalable {
				return must(bloom.NewScalable(8, 0.01))
			}, zero, askScalable),
			value("bloom/scalable-secret", func() *bloom.Scalable {
				return withKeys(must(bloom.NewScalable(8, 0.01, secretly)), 20)
			}, func() *bloom.Scalable { return must(bloom.NewScalable(1, 0.5, secretly)) }, askScalable),
		),
		encodings(
			value("bloom/rotating", func() *bloom.Rotating {
				return withKeys(must(bloom.NewRotating(20, 0.01)), 45)
			}, zero, askRotating),
			value("bloom/rotating-empty", func() *bloom.Rotating {
				return must(bloom.NewRotating(1, 0.5))
			}, zero, askRotating),
			value("bloom/rotating-window", func() *bloom.Rotating {
				return everyMinute(must(bloom.NewRotating(40, 0.01, bloom.WithWindow(time.Hour), bloom.WithPanes(4))))
			}, zero, askRotating),
			value("bloom/rotating-secret", func() *bloom.Rotating {
				return everyMinute(must(bloom.NewRotating(40, 0.01, bloom.WithWindow(time.Hour), secretly)))
			}, func() *bloom.Rotating { return must(bloom.NewRotating(1, 0.5, secretly)) }, askRotating),
		),
		encodings(
			value("bloom/static", func() *bloom.Static {
				return must(bloom.NewStatic(hashes(40, distkit.HashString), 0.01))
			}, zero, askFilter),
			value("bloom/static-empty", func() *bloom.Static {
				return must(bloom.NewStatic(nil, 0.01))
			}, zero, askFilter),
			value("bloom/static-precise", func() *bloom.Static {
				return must(bloom.NewStatic(hashes(60, distkit.HashString), 1e-9))
			}, zero, askFilter),
			value("bloom/static-secret", func() *bloom.Static {
				return must(bloom.NewStatic(hashes(40, secret.HashString), 0.01, secretly))
			}, func() *bloom.Static { return must(bloom.NewStatic(nil, 0.5, secretly)) }, askFilter),
		),
	)
}

// hashes returns the hashes of the first n keys.
func hashes(n int, hash func(string) uint64) []uint64 {
	hs := make([]uint64, n)
	for i := range hs {
		hs[i] = hash(key(i))
	}
	return hs
}

// filterBytes returns the subject for a filter as Parquet files contain it, without an
// envelope.
func filterBytes() subject {
	return subject{
		name: "bloom/parquet",
		write: func(t *testing.T) []byte {
			return must(withKeys(must(bloom.NewParquet(100, 0.01)), 40).AppendParquet(nil))
		},
		ask: func(t *testing.T, encoded []byte, a *answers) { askFilter(a, must(bloom.FromParquet(encoded))) },
	}
}

// counted adds key i i times, and then removes key 5 three times.
func counted(f *bloom.Counting) *bloom.Counting {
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

func askCounting(a *answers, f *bloom.Counting) {
	counts := make([]any, 30)
	for i := range counts {
		counts[i] = f.CountString(key(i))
	}
	a.add("counts", counts...)
	a.add("removed", f.RemoveString(key(2)), f.RemoveString(key(2)), f.RemoveString(key(2)))
	askFilter(a, f)
}

func askScalable(a *answers, f *bloom.Scalable) {
	a.add("layers", f.Layers())
	askFilter(a, f)
	a.add("layers", f.Layers())
}

// everyMinute adds 75 keys, one each minute.
func everyMinute(f *bloom.Rotating) *bloom.Rotating {
	for i := range 75 {
		f.AddStringAt(start.Add(time.Duration(i)*time.Minute), key(i))
	}
	return f
}

func askRotating(a *answers, f *bloom.Rotating) {
	a.add("bits", f.Bits())
	for _, minutes := range []time.Duration{0, 75, 90, 110, 1000} {
		at := start.Add(minutes * time.Minute)
		a.members("members at "+at.Format(time.TimeOnly), func(key string) bool { return f.ContainsStringAt(at, key) })
	}
	for i := 50; i < 60; i++ {
		f.AddStringAt(start.Add(100*time.Minute), key(i))
	}
	a.members("members after more were added", func(key string) bool { return f.ContainsStringAt(start.Add(100*time.Minute), key) })
}
