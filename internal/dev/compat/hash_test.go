package compat

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/ring"
	"github.com/distkit/distkit/vclock/hlc"
)

func hashGroups() map[string]func(out *queryResults) {
	return map[string]func(out *queryResults){
		"hash/plain":  func(out *queryResults) { queryHash(out, distkit.Hash, distkit.HashString) },
		"hash/secret": func(out *queryResults) { queryHash(out, secret.Hash, secret.HashString) },
		"hash/of-a-filter": func(out *queryResults) {
			f := must(bloom.New(1, 0.5, bloom.WithSecret(secret)))
			queryHash(out, f.Hash, f.HashString)
		},
		"hash/integers": func(out *queryResults) {
			r := must(ring.New(plainNodes))
			for _, id := range []uint64{0, 1, 42, 1 << 40, 1<<64 - 1} {
				out.add(fmt.Sprint(id), distkit.HashInteger(id), secret.HashInteger(id), r.AppendOwnersInteger(nil, id, 3))
			}
		},
		"vclock/hlc": queryTimestamps,
	}
}

func queryHash(out *queryResults, bytes func([]byte) uint64, text func(string) uint64) {
	for n := range 80 {
		s := strings.Repeat("größe ", 12)[:n]
		out.add(fmt.Sprint("of ", n, " bytes"), bytes([]byte(s)), text(s))
	}
}

// queryTimestamps records a hybrid logical clock's timestamps as it advances with local time and
// observes remote timestamps.
func queryTimestamps(out *queryResults) {
	c := must(hlc.New())
	for i := range 20 {
		now := start.Add(time.Duration(i%7) * time.Microsecond)
		out.add("now", c.NowAt(now))
		t, err := c.ObserveAt(now, hlc.TimestampOf(start.Add(time.Duration(i*i)*time.Microsecond), uint16(i)))
		out.add("observed", t, err == nil)
	}
	_, err := c.ObserveAt(start, hlc.TimestampOf(start.Add(time.Hour), 0))
	out.add("an hour ahead is refused", err != nil)
}

// sketchGroups returns the report groups for filters and sketches. Servers exchange and merge
// these, so the same operations must produce the same encodings in every version.
func sketchGroups() map[string]func(out *queryResults) {
	opts := struct {
		bloom []bloom.Option
		cms   []cms.Option
		hll   []hll.Option
	}{[]bloom.Option{bloom.WithSecret(secret)}, []cms.Option{cms.WithSecret(secret)}, []hll.Option{hll.WithSecret(secret)}}
	return map[string]func(out *queryResults){
		"bloom/filter": func(out *queryResults) {
			recordMerge(out, func() *bloom.Filter { return must(bloom.New(3000, 0.01)) }, (*bloom.Filter).Merge)
			recordMerge(out, func() *bloom.Filter { return must(bloom.New(3000, 0.01, opts.bloom...)) }, (*bloom.Filter).Merge)
		},
		"bloom/parquet": func(out *queryResults) {
			recordMerge(out, func() *bloom.Filter { return must(bloom.NewParquet(3000, 0.01)) }, (*bloom.Filter).Merge)
		},
		"bloom/classic": func(out *queryResults) {
			recordMerge(out, func() *bloom.Classic { return must(bloom.NewClassic(3000, 0.01)) }, (*bloom.Classic).Merge)
			recordMerge(out, func() *bloom.Classic { return must(bloom.NewClassic(3000, 0.01, opts.bloom...)) }, (*bloom.Classic).Merge)
		},
		"bloom/counting": func(out *queryResults) {
			recordMerge(out, func() *bloom.Counting { return must(bloom.NewCounting(3000, 0.01)) }, (*bloom.Counting).Merge)
		},
		"bloom/scalable": func(out *queryResults) {
			recordMerge(out, func() *bloom.Scalable { return must(bloom.NewScalable(100, 0.01)) }, nil)
		},
		"bloom/rotating": func(out *queryResults) {
			recordMerge(out, func() *bloom.Rotating { return must(bloom.NewRotating(500, 0.01)) }, nil)
		},
		"bloom/static": func(out *queryResults) {
			out.encoded(must(bloom.NewStatic(hashes(3000, distkit.HashString), 0.01)))
		},
		"cms/sketch": func(out *queryResults) {
			recordMerge(out, func() *cms.Sketch { return must(cms.New(0.01, 0.01)) }, (*cms.Sketch).Merge)
			recordMerge(out, func() *cms.Sketch { return must(cms.New(0.01, 0.01, opts.cms...)) }, (*cms.Sketch).Merge)
		},
		"cms/conservative": func(out *queryResults) {
			recordMerge(out, func() *cms.Sketch { return must(cms.New(0.01, 0.01, cms.WithConservative())) }, (*cms.Sketch).Merge)
		},
		"cms/topk": func(out *queryResults) {
			recordMerge(out, func() *cms.TopK { return must(cms.NewTopK(50)) }, (*cms.TopK).Merge)
		},
		"cms/window": func(out *queryResults) {
			w := must(cms.NewWindow(0.05, 0.05, time.Hour))
			other := must(cms.NewWindow(0.05, 0.05, time.Hour))
			withWindowCounts(w)
			other.AddStringAt(start.Add(80*time.Minute), key(1))
			out.add("merged", w.Merge(other))
			out.encoded(w)
		},
		"hll/sketch": func(out *queryResults) {
			recordMerge(out, func() *hll.Sketch { return must(hll.New(10)) }, (*hll.Sketch).Merge)
			recordMerge(out, func() *hll.Sketch { return must(hll.New(14, opts.hll...)) }, (*hll.Sketch).Merge)
		},
		"hll/exaloglog": func(out *queryResults) {
			recordMerge(out, func() *hll.ExaLogLog { return must(hll.NewExaLogLog(8)) }, (*hll.ExaLogLog).Merge)
		},
		"hll/redis": func(out *queryResults) { recordMerge(out, hll.NewRedis, (*hll.Redis).Merge) },
		"hll/window": func(out *queryResults) {
			w, other := withHourlyKeys(must(hll.NewWindow(8, 4*time.Hour))), must(hll.NewWindow(8, 4*time.Hour))
			other.AddStringAt(start.Add(7*time.Hour), "another")
			out.add("merged", w.Merge(other))
			out.encoded(w)
		},
	}
}

// encoded records a digest of v's binary encoding.
func (out *queryResults) encoded(v interface{ MarshalBinary() ([]byte, error) }) {
	encoded := must(v.MarshalBinary())
	out.digest(fmt.Sprintf("encoding of %d bytes", len(encoded)), func(w io.Writer) { must(w.Write(encoded)) })
}

// recordMerge fills two values with overlapping sets of keys and records their encodings. If merge
// is not nil, it also records the result of merging them.
func recordMerge[T interface{ MarshalBinary() ([]byte, error) }](out *queryResults, make func() T, merge func(T, T) error) {
	x, y := make(), make()
	for i := range 2000 {
		add(x, key(i%900))
		add(y, key(500+i))
	}
	out.encoded(x)
	out.encoded(y)
	if merge != nil {
		out.add("merged", merge(x, y))
		out.encoded(x)
	}
}

// add adds a key to a filter or sketch, hiding the difference in their AddString signatures.
func add(v any, key string) {
	switch v := v.(type) {
	case interface{ AddString(key string) bool }:
		v.AddString(key)
	case interface{ AddString(key string) uint64 }:
		v.AddString(key)
	default:
		panic(fmt.Sprintf("%T has no AddString method", v))
	}
}
