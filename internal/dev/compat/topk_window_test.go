package compat

import (
	"strconv"
	"time"

	"github.com/distkit/distkit/cms"
)

func topKWindowSubjects() []subject {
	withSecret := cms.WithSecret(secret)
	return encodings(
		value("cms/topk-window", func() *cms.TopKWindow {
			return withPaneCounts(must(cms.NewTopKWindow(5, time.Hour, cms.WithCounters(8))))
		}, zero, queryTopKWindow),
		value("cms/topk-window-empty", func() *cms.TopKWindow {
			return must(cms.NewTopKWindow(5, time.Hour, cms.WithCounters(1)))
		}, zero, queryTopKWindow),
		value("cms/topk-window-wide", func() *cms.TopKWindow {
			w := withPaneCounts(must(cms.NewTopKWindow(2, time.Hour, cms.WithCounters(8), cms.WithPanes(4))))
			for i := range 3 { // after an empty pane
				w.AddStringNAt(start.Add(2*time.Hour), key(i), 1<<(40+i))
			}
			return w
		}, zero, queryTopKWindow),
		value("cms/topk-window-secret", func() *cms.TopKWindow {
			return withPaneCounts(must(cms.NewTopKWindow(5, 2*time.Hour, cms.WithCounters(8), withSecret)))
		}, func() *cms.TopKWindow {
			return must(cms.NewTopKWindow(1, 2*time.Hour, cms.WithCounters(1), cms.WithPanes(2), withSecret))
		}, queryTopKWindow),
	)
}

// withPaneCounts adds one key per minute for 90 minutes, with a count of i in minute i.
func withPaneCounts(w *cms.TopKWindow) *cms.TopKWindow {
	for i := range 90 {
		w.AddStringNAt(start.Add(time.Duration(i)*time.Minute), key(i%32), uint64(i))
	}
	return w
}

func queryTopKWindow(out *queryResults, w *cms.TopKWindow) {
	query := func(when string, top *cms.TopK) {
		for item := range top.Items() {
			out.add(when+"item", strconv.Quote(item.Key), item.Count, item.Error)
		}
		out.add(when+"total and MinCount", top.Total(), top.MinCount())
		out.counts(when+"counts", top.CountString)
	}
	out.add("k, panes, window", w.K(), w.Panes(), w.Window())
	for _, minutes := range []time.Duration{90, 120, 150, 1000} {
		at := start.Add(minutes * time.Minute)
		query("at "+at.Format(time.TimeOnly)+", ", w.SnapshotAt(at))
	}
	at := start.Add(100 * time.Minute)
	w.AddStringNAt(at, key(5), 1000)
	query("after more were added, ", w.SnapshotAt(at))
}
