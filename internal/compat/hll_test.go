package compat

import (
	"slices"
	"time"

	"github.com/distkit/distkit/hll"
)

func hllSubjects() []subject {
	secretly := hll.WithSecret(secret)
	return slices.Concat(
		encodings(
			value("hll/sketch-sparse", func() *hll.Sketch {
				return withKeys(must(hll.New(12)), 50)
			}, zero, askDistinct),
			value("hll/sketch-empty", func() *hll.Sketch {
				return must(hll.New(4))
			}, zero, askDistinct),
			value("hll/sketch-grown", func() *hll.Sketch {
				return withKeys(must(hll.New(8)), 2000)
			}, zero, askDistinct),
			value("hll/sketch-dense", func() *hll.Sketch {
				return withKeys(must(hll.New(6, hll.WithDense())), 3)
			}, zero, askDistinct),
			value("hll/sketch-martingale", func() *hll.Sketch {
				return withKeys(must(hll.New(8, hll.WithMartingale())), 2000)
			}, zero, askDistinct),
			value("hll/sketch-martingale-sparse", func() *hll.Sketch {
				return withKeys(must(hll.New(8, hll.WithMartingale())), 20)
			}, zero, askDistinct),
			value("hll/sketch-martingale-lost", func() *hll.Sketch {
				s := withKeys(must(hll.New(6, hll.WithMartingale())), 500)
				if err := s.Merge(withKeys(must(hll.New(6)), 1000)); err != nil {
					panic(err)
				}
				return s
			}, zero, askDistinct),
			value("hll/sketch-reduced", func() *hll.Sketch {
				s := withKeys(must(hll.New(12)), 2000)
				if err := s.Reduce(6); err != nil {
					panic(err)
				}
				return s
			}, zero, askDistinct),
			value("hll/sketch-secret", func() *hll.Sketch {
				return withKeys(must(hll.New(8, secretly)), 300)
			}, func() *hll.Sketch { return must(hll.New(4, secretly)) }, askDistinct),
		),
		encodings(
			value("hll/exaloglog-sparse", func() *hll.ExaLogLog {
				return withKeys(must(hll.NewExaLogLog(10)), 40)
			}, zero, askDistinct),
			value("hll/exaloglog-empty", func() *hll.ExaLogLog {
				return must(hll.NewExaLogLog(4))
			}, zero, askDistinct),
			value("hll/exaloglog-grown", func() *hll.ExaLogLog {
				return withKeys(must(hll.NewExaLogLog(6)), 2000)
			}, zero, askDistinct),
			value("hll/exaloglog-dense", func() *hll.ExaLogLog {
				return withKeys(must(hll.NewExaLogLog(4, hll.WithDense())), 3)
			}, zero, askDistinct),
			value("hll/exaloglog-martingale", func() *hll.ExaLogLog {
				return withKeys(must(hll.NewExaLogLog(6, hll.WithMartingale())), 2000)
			}, zero, askDistinct),
			value("hll/exaloglog-secret", func() *hll.ExaLogLog {
				return withKeys(must(hll.NewExaLogLog(6, secretly)), 300)
			}, func() *hll.ExaLogLog { return must(hll.NewExaLogLog(4, secretly)) }, askDistinct),
		),
		encodings(
			value("hll/redis-sparse", func() *hll.Redis { return withKeys(hll.NewRedis(), 50) }, zero, askDistinct),
			value("hll/redis-empty", hll.NewRedis, zero, askDistinct),
			value("hll/redis-dense", func() *hll.Redis { return withKeys(hll.NewRedis(), 4000) }, zero, askDistinct),
		),
		encodings(
			value("hll/window", func() *hll.Window {
				return hourly(must(hll.NewWindow(6, 4*time.Hour, hll.WithPanes(4))))
			}, zero, askDistinctLately),
			value("hll/window-empty", func() *hll.Window {
				return must(hll.NewWindow(6, 4*time.Hour))
			}, zero, askDistinctLately),
			value("hll/window-dense", func() *hll.Window {
				return hourly(must(hll.NewWindow(4, 4*time.Hour, hll.WithDense())))
			}, zero, askDistinctLately),
			value("hll/window-secret", func() *hll.Window {
				return hourly(must(hll.NewWindow(6, 4*time.Hour, secretly)))
			}, func() *hll.Window { return must(hll.NewWindow(4, time.Hour, secretly)) }, askDistinctLately),
		),
	)
}

func askDistinct[S interface {
	Estimate() uint64
	Bounds(sigmas float64) (lower, upper uint64)
	IsEmpty() bool
	AddString(key string) bool
}](a *answers, s S,
) {
	lower, upper := s.Bounds(2)
	a.add("estimate, bounds, empty", s.Estimate(), lower, upper, s.IsEmpty())
	if p, ok := any(s).(interface {
		Precision() int
		RelativeError() float64
	}); ok {
		a.add("precision and error", p.Precision(), p.RelativeError())
	}
	for i := range 5 {
		a.add("estimate after a key that was added", s.AddString(key(i)), s.Estimate())
	}
	for i := range 1000 {
		s.AddString(key(10_000 + i))
	}
	a.add("estimate after 1000 keys more", s.Estimate())
}

// hourly adds fifty keys an hour.
func hourly(w *hll.Window) *hll.Window {
	for i := range 400 {
		w.AddStringAt(start.Add(time.Duration(i/50)*time.Hour), key(i))
	}
	return w
}

func askDistinctLately(a *answers, w *hll.Window) {
	for hour := range 16 {
		at := start.Add(time.Duration(hour) * time.Hour)
		a.add("estimate at "+at.Format(time.TimeOnly), w.EstimateAt(at), w.SnapshotAt(at).Estimate())
	}
	for i := range 100 {
		w.AddStringAt(start.Add(9*time.Hour), key(i))
	}
	a.add("estimate after more were added", w.EstimateAt(start.Add(9*time.Hour)))
}
