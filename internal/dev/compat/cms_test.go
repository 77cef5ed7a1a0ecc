package compat

import (
	_ "embed"
	"slices"
	"strconv"
	"time"

	"github.com/distkit/distkit/cms"
)

// saturatedSketch has 32-bit counters at their maximum, which only decoding can produce.
//
//go:embed testdata/release/cms/sketch-full-counters.bin
var saturatedSketch []byte

func cmsSubjects() []subject {
	withSecret := cms.WithSecret(secret)
	sharded := value("cms/sharded", func() *cms.Sketch {
		s := must(cms.NewSharded(0.1, 0.1))
		for i := range 30 {
			s.AddStringN(key(i), uint64(i))
		}
		return s.Snapshot()
	}, zero, querySketch).encoded()
	return slices.Concat(
		[]subject{sharded},
		encodings(
			value("cms/sketch", func() *cms.Sketch {
				return withCounts(must(cms.NewSize(16, 3)))
			}, zero, querySketch),
			value("cms/sketch-empty", func() *cms.Sketch {
				return must(cms.New(0.1, 0.1))
			}, zero, querySketch),
			value("cms/sketch-full-counters", func() *cms.Sketch {
				s := must(cms.NewSize(16, 3))
				return must(s, s.UnmarshalBinary(saturatedSketch))
			}, zero, querySketch),
			value("cms/sketch-wide", func() *cms.Sketch {
				s := withCounts(must(cms.NewSize(16, 3)))
				s.AddStringN(key(1), 1<<40)
				return s
			}, zero, querySketch),
			value("cms/sketch-conservative", func() *cms.Sketch {
				return withCounts(must(cms.NewSize(16, 3, cms.WithConservative())))
			}, zero, querySketch),
			value("cms/sketch-secret", func() *cms.Sketch {
				return withCounts(must(cms.NewSize(16, 3, withSecret, cms.WithConservative())))
			}, func() *cms.Sketch { return must(cms.NewSize(1, 1, withSecret)) }, querySketch),
		),
		encodings(
			value("cms/topk", func() *cms.TopK {
				return withCounts(must(cms.NewTopK(5, cms.WithCounters(32))))
			}, zero, queryTopK),
			value("cms/topk-empty", func() *cms.TopK {
				return must(cms.NewTopK(5, cms.WithCounters(1)))
			}, zero, queryTopK),
			value("cms/topk-few", func() *cms.TopK {
				t := must(cms.NewTopK(5, cms.WithCounters(8)))
				t.AddStringN("", 7)
				t.AddStringN("größe\x00\xff", 1<<50)
				return t
			}, zero, queryTopK),
			value("cms/topk-secret", func() *cms.TopK {
				return withCounts(must(cms.NewTopK(5, cms.WithCounters(32), withSecret)))
			}, func() *cms.TopK { return must(cms.NewTopK(1, cms.WithCounters(1), withSecret)) }, queryTopK),
		),
		encodings(
			value("cms/trending", func() *cms.Trending {
				return withTrend(must(cms.NewTrending(5, time.Hour, cms.WithCounters(32))))
			}, zero, queryTrending),
			value("cms/trending-empty", func() *cms.Trending {
				return must(cms.NewTrending(5, time.Hour, cms.WithCounters(1)))
			}, zero, queryTrending),
			value("cms/trending-secret", func() *cms.Trending {
				return withTrend(must(cms.NewTrending(5, time.Minute, cms.WithCounters(32), withSecret)))
			}, func() *cms.Trending { return must(cms.NewTrending(1, time.Minute, cms.WithCounters(1), withSecret)) }, queryTrending),
		),
		encodings(
			value("cms/window", func() *cms.Window {
				return withWindowCounts(must(cms.NewWindow(0.2, 0.2, time.Hour)))
			}, zero, queryWindow),
			value("cms/window-empty", func() *cms.Window {
				return must(cms.NewWindow(0.2, 0.2, time.Hour))
			}, zero, queryWindow),
			value("cms/window-wide", func() *cms.Window {
				w := withWindowCounts(must(cms.NewWindow(0.2, 0.2, time.Hour, cms.WithPanes(3))))
				w.AddStringNAt(start.Add(2*time.Hour), key(1), 1<<40)
				return w
			}, zero, queryWindow),
			value("cms/window-secret", func() *cms.Window {
				return withWindowCounts(must(cms.NewWindow(0.2, 0.2, 2*time.Hour, withSecret)))
			}, func() *cms.Window { return must(cms.NewWindow(0.5, 0.5, 2*time.Hour, withSecret)) }, queryWindow),
		),
	)
}

// withCounts adds the first 30 test keys to s, giving the i-th key a count of i.
func withCounts[S interface {
	AddStringN(key string, n uint64) uint64
}](s S,
) S {
	for i := range 30 {
		s.AddStringN(key(i), uint64(i))
	}
	return s
}

func (out *queryResults) counts(label string, count func(key string) uint64) {
	counts := make([]any, 32)
	for i := range counts {
		counts[i] = count(key(i))
	}
	out.add(label, counts...)
}

func querySketch(out *queryResults, s *cms.Sketch) {
	out.add("width, depth, epsilon, delta", s.Width(), s.Depth(), s.Epsilon(), s.Delta())
	out.add("total and error bound", s.Total(), s.ErrorBound())
	out.counts("counts", s.CountString)
	out.add("mean of key 1", s.CountMeanString(key(1)))
	withCounts(s)
	out.counts("counts after more were added", s.CountString)
	s.Halve()
	out.counts("counts after they were halved", s.CountString)
}

func queryTopK(out *queryResults, t *cms.TopK) {
	query := func(when string) {
		for item := range t.Items() {
			out.add(when+"item", strconv.Quote(item.Key), item.Count, item.Error)
		}
		out.add(when+"k, total, least count", t.K(), t.Total(), t.MinCount())
		out.counts(when+"counts", t.CountString)
	}
	query("")
	for i := range 10 {
		t.AddStringN(key(i), 100)
	}
	query("after more were added, ")
}

// withTrend adds a key every ten minutes, along with key 3, which becomes the top item.
func withTrend(t *cms.Trending) *cms.Trending {
	for i := range 20 {
		at := start.Add(time.Duration(i) * 10 * time.Minute)
		t.AddStringAt(at, key(i%7))
		t.AddStringAt(at, key(3))
	}
	return t
}

func queryTrending(out *queryResults, t *cms.Trending) {
	query := func(at time.Time) {
		when := "at " + at.Format(time.TimeOnly) + ", "
		for item := range t.ItemsAt(at) {
			out.add(when+"item", item.Key, item.Score, item.Error)
		}
		out.add(when+"total and least score", t.TotalAt(at), t.MinScoreAt(at))
		for i := range 8 {
			out.add(when+"score", key(i), t.ScoreStringAt(at, key(i)))
		}
	}
	out.add("k and half-life", t.K(), t.HalfLife())
	query(start.Add(3 * time.Hour))
	t.AddStringAt(start.Add(4*time.Hour), key(8))
	query(start.Add(5 * time.Hour))
}

// withWindowCounts adds one key per minute for 90 minutes, with a count of i in minute i.
func withWindowCounts(w *cms.Window) *cms.Window {
	for i := range 90 {
		w.AddStringNAt(start.Add(time.Duration(i)*time.Minute), key(i%32), uint64(i))
	}
	return w
}

func queryWindow(out *queryResults, w *cms.Window) {
	out.add("width, depth, panes, window", w.Width(), w.Depth(), w.Panes(), w.Window())
	for _, minutes := range []time.Duration{90, 120, 150, 1000} {
		at := start.Add(minutes * time.Minute)
		when := "at " + at.Format(time.TimeOnly) + ", "
		out.add(when+"total and error bound", w.TotalAt(at), w.ErrorBoundAt(at))
		out.counts(when+"counts", func(key string) uint64 { return w.CountStringAt(at, key) })
	}
	w.AddStringAt(start.Add(100*time.Minute), key(5))
	out.counts("counts after more were added", func(key string) uint64 { return w.CountStringAt(start.Add(100*time.Minute), key) })
}
