package compat

import (
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/distkit/distkit/cms"
)

func cmsSubjects() []subject {
	secretly := cms.WithSecret(secret)
	return slices.Concat(
		encodings(
			value("cms/sketch", func() *cms.Sketch {
				return tallied(must(cms.NewSize(16, 3)))
			}, zero, askSketch),
			value("cms/sketch-empty", func() *cms.Sketch {
				return must(cms.New(0.1, 0.1))
			}, zero, askSketch),
			value("cms/sketch-full-counters", func() *cms.Sketch {
				s := tallied(must(cms.NewSize(16, 3)))
				s.AddStringN(key(1), math.MaxUint32)
				return s
			}, zero, askSketch),
			value("cms/sketch-wide", func() *cms.Sketch {
				s := tallied(must(cms.NewSize(16, 3, cms.WithWideCounters())))
				s.AddStringN(key(1), 1<<40)
				return s
			}, zero, askSketch),
			value("cms/sketch-conservative", func() *cms.Sketch {
				return tallied(must(cms.NewSize(16, 3, cms.WithConservative())))
			}, zero, askSketch),
			value("cms/sketch-secret", func() *cms.Sketch {
				return tallied(must(cms.NewSize(16, 3, secretly, cms.WithConservative(), cms.WithWideCounters())))
			}, func() *cms.Sketch { return must(cms.NewSize(1, 1, secretly)) }, askSketch),
		),
		encodings(
			value("cms/topk", func() *cms.TopK {
				return tallied(must(cms.NewTopK(5, cms.WithCounters(32))))
			}, zero, askTopK),
			value("cms/topk-empty", func() *cms.TopK {
				return must(cms.NewTopK(5, cms.WithCounters(1)))
			}, zero, askTopK),
			value("cms/topk-few", func() *cms.TopK {
				t := must(cms.NewTopK(5, cms.WithCounters(8)))
				t.AddStringN("", 7)
				t.AddStringN("größe\x00\xff", 1<<50)
				return t
			}, zero, askTopK),
			value("cms/topk-secret", func() *cms.TopK {
				return tallied(must(cms.NewTopK(5, cms.WithCounters(32), secretly)))
			}, func() *cms.TopK { return must(cms.NewTopK(1, secretly)) }, askTopK),
		),
		encodings(
			value("cms/trending", func() *cms.Trending {
				return overHours(must(cms.NewTrending(5, time.Hour, cms.WithCounters(32))))
			}, zero, askTrending),
			value("cms/trending-empty", func() *cms.Trending {
				return must(cms.NewTrending(5, time.Hour, cms.WithCounters(1)))
			}, zero, askTrending),
			value("cms/trending-secret", func() *cms.Trending {
				return overHours(must(cms.NewTrending(5, time.Minute, cms.WithCounters(32), secretly)))
			}, func() *cms.Trending { return must(cms.NewTrending(1, time.Hour, secretly)) }, askTrending),
		),
		encodings(
			value("cms/window", func() *cms.Window {
				return windowed(must(cms.NewWindow(0.2, 0.2, time.Hour)))
			}, zero, askWindow),
			value("cms/window-empty", func() *cms.Window {
				return must(cms.NewWindow(0.2, 0.2, time.Hour))
			}, zero, askWindow),
			value("cms/window-wide", func() *cms.Window {
				w := windowed(must(cms.NewWindow(0.2, 0.2, time.Hour, cms.WithWideCounters(), cms.WithPanes(3))))
				w.AddStringNAt(start.Add(2*time.Hour), key(1), 1<<40)
				return w
			}, zero, askWindow),
			value("cms/window-secret", func() *cms.Window {
				return windowed(must(cms.NewWindow(0.2, 0.2, 2*time.Hour, secretly)))
			}, func() *cms.Window { return must(cms.NewWindow(0.5, 0.5, time.Hour, secretly)) }, askWindow),
		),
	)
}

// tallied adds key i i times.
func tallied[S interface {
	AddStringN(key string, n uint64) uint64
}](s S,
) S {
	for i := range 30 {
		s.AddStringN(key(i), uint64(i))
	}
	return s
}

func (a *answers) counts(question string, count func(key string) uint64) {
	counts := make([]any, 32)
	for i := range counts {
		counts[i] = count(key(i))
	}
	a.add(question, counts...)
}

func askSketch(a *answers, s *cms.Sketch) {
	a.add("width, depth, epsilon, delta", s.Width(), s.Depth(), s.Epsilon(), s.Delta())
	a.add("total and error bound", s.Total(), s.ErrorBound())
	a.counts("counts", s.CountString)
	a.add("mean of key 1", s.CountMeanString(key(1)))
	tallied(s)
	a.counts("counts after more were added", s.CountString)
	s.Halve()
	a.counts("counts after they were halved", s.CountString)
}

func askTopK(a *answers, t *cms.TopK) {
	ask := func(when string) {
		for item := range t.Items() {
			a.add(when+"item", strconv.Quote(item.Key), item.Count, item.Error)
		}
		a.add(when+"k, total, least count", t.K(), t.Total(), t.MinCount())
		a.counts(when+"counts", t.CountString)
	}
	ask("")
	for i := range 10 {
		t.AddStringN(key(i), 100)
	}
	ask("after more were added, ")
}

// overHours adds a key every ten minutes, and each time key 3 as well.
func overHours(t *cms.Trending) *cms.Trending {
	for i := range 20 {
		at := start.Add(time.Duration(i) * 10 * time.Minute)
		t.AddStringAt(at, key(i%7))
		t.AddStringAt(at, key(3))
	}
	return t
}

func askTrending(a *answers, t *cms.Trending) {
	ask := func(at time.Time) {
		when := "at " + at.Format(time.TimeOnly) + ", "
		for item := range t.ItemsAt(at) {
			a.add(when+"item", item.Key, item.Score, item.Error)
		}
		a.add(when+"total and least score", t.TotalAt(at), t.MinScoreAt(at))
		for i := range 8 {
			a.add(when+"score", key(i), t.ScoreStringAt(at, key(i)))
		}
	}
	a.add("k and half-life", t.K(), t.HalfLife())
	ask(start.Add(3 * time.Hour))
	t.AddStringAt(start.Add(4*time.Hour), key(8))
	ask(start.Add(5 * time.Hour))
}

// windowed adds a key in each of 90 minutes: i times in minute i.
func windowed(w *cms.Window) *cms.Window {
	for i := range 90 {
		w.AddStringNAt(start.Add(time.Duration(i)*time.Minute), key(i%32), uint64(i))
	}
	return w
}

func askWindow(a *answers, w *cms.Window) {
	a.add("width, depth, panes, window", w.Width(), w.Depth(), w.Panes(), w.Window())
	for _, minutes := range []time.Duration{90, 120, 150, 1000} {
		at := start.Add(minutes * time.Minute)
		when := "at " + at.Format(time.TimeOnly) + ", "
		a.add(when+"total and error bound", w.TotalAt(at), w.ErrorBoundAt(at))
		a.counts(when+"counts", func(key string) uint64 { return w.CountStringAt(at, key) })
	}
	w.AddStringAt(start.Add(100*time.Minute), key(5))
	a.counts("counts after more were added", func(key string) uint64 { return w.CountStringAt(start.Add(100*time.Minute), key) })
}
