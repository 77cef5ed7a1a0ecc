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
	"github.com/distkit/distkit/vclock/hlc"
)

func hashGroups() map[string]func(a *answers) {
	return map[string]func(a *answers){
		"hash/plain":  func(a *answers) { askHash(a, distkit.Hash, distkit.HashString) },
		"hash/secret": func(a *answers) { askHash(a, secret.Hash, secret.HashString) },
		"hash/of-a-filter": func(a *answers) {
			f := must(bloom.New(1, 0.5, bloom.WithSecret(secret)))
			askHash(a, f.Hash, f.HashString)
		},
		"vclock/hlc": askTimestamps,
	}
}

func askHash(a *answers, bytes func([]byte) uint64, text func(string) uint64) {
	for n := range 80 {
		s := strings.Repeat("größe ", 12)[:n]
		a.add(fmt.Sprint("of ", n, " bytes"), bytes([]byte(s)), text(s))
	}
}

// askTimestamps advances a clock by local time and by the timestamps of other clocks.
func askTimestamps(a *answers) {
	c := must(hlc.New())
	for i := range 20 {
		now := start.Add(time.Duration(i%7) * time.Microsecond)
		a.add("now", c.NowAt(now))
		t, err := c.ObserveAt(now, hlc.TimestampOf(start.Add(time.Duration(i*i)*time.Microsecond), uint16(i)))
		a.add("observed", t, err == nil)
	}
	_, err := c.ObserveAt(start, hlc.TimestampOf(start.Add(time.Hour), 0))
	a.add("an hour ahead is refused", err != nil)
}

// sketchGroups returns the groups for filters and sketches that servers fill, exchange
// and merge. The same operations must give the same encodings on all servers.
func sketchGroups() map[string]func(a *answers) {
	opts := struct {
		bloom []bloom.Option
		cms   []cms.Option
		hll   []hll.Option
	}{[]bloom.Option{bloom.WithSecret(secret)}, []cms.Option{cms.WithSecret(secret)}, []hll.Option{hll.WithSecret(secret)}}
	return map[string]func(a *answers){
		"bloom/filter": func(a *answers) {
			merged(a, func() *bloom.Filter { return must(bloom.New(3000, 0.01)) }, (*bloom.Filter).Merge)
			merged(a, func() *bloom.Filter { return must(bloom.New(3000, 0.01, opts.bloom...)) }, (*bloom.Filter).Merge)
		},
		"bloom/parquet": func(a *answers) {
			merged(a, func() *bloom.Filter { return must(bloom.NewParquet(3000, 0.01)) }, (*bloom.Filter).Merge)
		},
		"bloom/classic": func(a *answers) {
			merged(a, func() *bloom.Classic { return must(bloom.NewClassic(3000, 0.01)) }, (*bloom.Classic).Merge)
			merged(a, func() *bloom.Classic { return must(bloom.NewClassic(3000, 0.01, opts.bloom...)) }, (*bloom.Classic).Merge)
		},
		"bloom/counting": func(a *answers) {
			merged(a, func() *bloom.Counting { return must(bloom.NewCounting(3000, 0.01)) }, (*bloom.Counting).Merge)
		},
		"bloom/scalable": func(a *answers) {
			merged(a, func() *bloom.Scalable { return must(bloom.NewScalable(100, 0.01)) }, nil)
		},
		"bloom/rotating": func(a *answers) {
			merged(a, func() *bloom.Rotating { return must(bloom.NewRotating(500, 0.01)) }, nil)
		},
		"bloom/static": func(a *answers) {
			a.encoded(must(bloom.NewStatic(hashes(3000, distkit.HashString), 0.01)))
		},
		"cms/sketch": func(a *answers) {
			merged(a, func() *cms.Sketch { return must(cms.New(0.01, 0.01)) }, (*cms.Sketch).Merge)
			merged(a, func() *cms.Sketch { return must(cms.New(0.01, 0.01, opts.cms...)) }, (*cms.Sketch).Merge)
		},
		"cms/conservative": func(a *answers) {
			merged(a, func() *cms.Sketch { return must(cms.New(0.01, 0.01, cms.WithConservative())) }, (*cms.Sketch).Merge)
		},
		"cms/topk": func(a *answers) {
			merged(a, func() *cms.TopK { return must(cms.NewTopK(50)) }, (*cms.TopK).Merge)
		},
		"cms/window": func(a *answers) {
			w := must(cms.NewWindow(0.05, 0.05, time.Hour))
			other := must(cms.NewWindow(0.05, 0.05, time.Hour))
			windowed(w)
			other.AddStringAt(start.Add(80*time.Minute), key(1))
			a.add("merged", w.Merge(other))
			a.encoded(w)
		},
		"hll/sketch": func(a *answers) {
			merged(a, func() *hll.Sketch { return must(hll.New(10)) }, (*hll.Sketch).Merge)
			merged(a, func() *hll.Sketch { return must(hll.New(14, opts.hll...)) }, (*hll.Sketch).Merge)
		},
		"hll/exaloglog": func(a *answers) {
			merged(a, func() *hll.ExaLogLog { return must(hll.NewExaLogLog(8)) }, (*hll.ExaLogLog).Merge)
		},
		"hll/redis": func(a *answers) { merged(a, hll.NewRedis, (*hll.Redis).Merge) },
		"hll/window": func(a *answers) {
			w, other := hourly(must(hll.NewWindow(8, 4*time.Hour))), must(hll.NewWindow(8, 4*time.Hour))
			other.AddStringAt(start.Add(7*time.Hour), "another")
			a.add("merged", w.Merge(other))
			a.encoded(w)
		},
	}
}

// encoding records a digest of the encoding of v.
func (a *answers) encoded(v interface{ MarshalBinary() ([]byte, error) }) {
	encoded := must(v.MarshalBinary())
	a.digest(fmt.Sprintf("encoding of %d bytes", len(encoded)), func(w io.Writer) { must(w.Write(encoded)) })
}

// merged fills two values with keys, some of which they share, and merges them unless
// merge is nil.
func merged[T interface{ MarshalBinary() ([]byte, error) }](a *answers, make func() T, merge func(T, T) error) {
	x, y := make(), make()
	for i := range 2000 {
		add(x, key(i%900))
		add(y, key(500+i))
	}
	a.encoded(x)
	a.encoded(y)
	if merge != nil {
		a.add("merged", merge(x, y))
		a.encoded(x)
	}
}

// add adds a key to a filter or a sketch, whatever its method returns.
func add(v any, key string) {
	switch v := v.(type) {
	case interface{ AddString(key string) bool }:
		v.AddString(key)
	case interface{ AddString(key string) uint64 }:
		v.AddString(key)
	default:
		panic(fmt.Sprintf("%T takes no keys", v))
	}
}
