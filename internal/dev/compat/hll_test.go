package compat

import (
	"slices"
	"time"

	"github.com/distkit/distkit/hll"
)

func hllSubjects() []subject {
	withSecret := hll.WithSecret(secret)
	return slices.Concat(
		encodings(
			value("hll/sketch-sparse", func() *hll.Sketch {
				return withKeys(must(hll.New(12)), 50)
			}, zero, queryDistinct),
			value("hll/sketch-empty", func() *hll.Sketch {
				return must(hll.New(4))
			}, zero, queryDistinct),
			value("hll/sketch-grown", func() *hll.Sketch {
				return withKeys(must(hll.New(8)), 2000)
			}, zero, queryDistinct),
			value("hll/sketch-dense", func() *hll.Sketch {
				return withKeys(must(hll.New(6, hll.WithDense())), 3)
			}, zero, queryDistinct),
			value("hll/sketch-martingale", func() *hll.Sketch {
				return withKeys(must(hll.New(8, hll.WithMartingale())), 2000)
			}, zero, queryDistinct),
			value("hll/sketch-martingale-sparse", func() *hll.Sketch {
				return withKeys(must(hll.New(8, hll.WithMartingale())), 20)
			}, zero, queryDistinct),
			value("hll/sketch-martingale-lost", func() *hll.Sketch {
				s := withKeys(must(hll.New(6, hll.WithMartingale())), 500)
				if err := s.Merge(withKeys(must(hll.New(6)), 1000)); err != nil {
					panic(err)
				}
				return s
			}, zero, queryDistinct),
			value("hll/sketch-reduced", func() *hll.Sketch {
				s := withKeys(must(hll.New(12)), 2000)
				if err := s.Reduce(6); err != nil {
					panic(err)
				}
				return s
			}, zero, queryDistinct),
			value("hll/sketch-secret", func() *hll.Sketch {
				return withKeys(must(hll.New(8, withSecret)), 300)
			}, func() *hll.Sketch { return must(hll.New(4, withSecret)) }, queryDistinct),
		),
		encodings(
			value("hll/exaloglog-sparse", func() *hll.ExaLogLog {
				return withKeys(must(hll.NewExaLogLog(10)), 40)
			}, zero, queryDistinct),
			value("hll/exaloglog-empty", func() *hll.ExaLogLog {
				return must(hll.NewExaLogLog(4))
			}, zero, queryDistinct),
			value("hll/exaloglog-grown", func() *hll.ExaLogLog {
				return withKeys(must(hll.NewExaLogLog(6)), 2000)
			}, zero, queryDistinct),
			value("hll/exaloglog-dense", func() *hll.ExaLogLog {
				return withKeys(must(hll.NewExaLogLog(4, hll.WithDense())), 3)
			}, zero, queryDistinct),
			value("hll/exaloglog-martingale", func() *hll.ExaLogLog {
				return withKeys(must(hll.NewExaLogLog(6, hll.WithMartingale())), 2000)
			}, zero, queryDistinct),
			value("hll/exaloglog-secret", func() *hll.ExaLogLog {
				return withKeys(must(hll.NewExaLogLog(6, withSecret)), 300)
			}, func() *hll.ExaLogLog { return must(hll.NewExaLogLog(4, withSecret)) }, queryDistinct),
		),
		encodings(
			value("hll/redis-sparse", func() *hll.Redis { return withKeys(hll.NewRedis(), 50) }, zero, queryDistinct),
			value("hll/redis-empty", hll.NewRedis, zero, queryDistinct),
			value("hll/redis-dense", func() *hll.Redis { return withKeys(hll.NewRedis(), 4000) }, zero, queryDistinct),
		),
		encodings(
			value("hll/window", func() *hll.Window {
				return withHourlyKeys(must(hll.NewWindow(6, 4*time.Hour, hll.WithPanes(4))))
			}, zero, queryDistinctWindow),
			value("hll/window-empty", func() *hll.Window {
				return must(hll.NewWindow(6, 4*time.Hour))
			}, zero, queryDistinctWindow),
			value("hll/window-dense", func() *hll.Window {
				return withHourlyKeys(must(hll.NewWindow(4, 4*time.Hour, hll.WithDense())))
			}, zero, queryDistinctWindow),
			value("hll/window-secret", func() *hll.Window {
				return withHourlyKeys(must(hll.NewWindow(6, 4*time.Hour, withSecret)))
			}, func() *hll.Window { return must(hll.NewWindow(4, 4*time.Hour, hll.WithPanes(2), withSecret)) }, queryDistinctWindow),
		),
	)
}

func queryDistinct[S interface {
	Estimate() uint64
	Bounds(sigmas float64) (lower, upper uint64)
	IsEmpty() bool
	AddString(key string) bool
}](out *queryResults, s S,
) {
	lower, upper := s.Bounds(2)
	out.add("estimate, bounds, empty", s.Estimate(), lower, upper, s.IsEmpty())
	if p, ok := any(s).(interface {
		Precision() int
		RelativeError() float64
	}); ok {
		out.add("precision and error", p.Precision(), p.RelativeError())
	}
	for i := range 5 {
		out.add("estimate after a key that was added", s.AddString(key(i)), s.Estimate())
	}
	for i := range 1000 {
		s.AddString(key(10_000 + i))
	}
	out.add("estimate after 1000 keys more", s.Estimate())
}

// withHourlyKeys adds 50 keys per hour for eight hours.
func withHourlyKeys(w *hll.Window) *hll.Window {
	for i := range 400 {
		w.AddStringAt(start.Add(time.Duration(i/50)*time.Hour), key(i))
	}
	return w
}

func queryDistinctWindow(out *queryResults, w *hll.Window) {
	for hour := range 16 {
		at := start.Add(time.Duration(hour) * time.Hour)
		out.add("estimate at "+at.Format(time.TimeOnly), w.EstimateAt(at), w.SnapshotAt(at).Estimate())
	}
	for i := range 100 {
		w.AddStringAt(start.Add(9*time.Hour), key(i))
	}
	out.add("estimate after more were added", w.EstimateAt(start.Add(9*time.Hour)))
}
