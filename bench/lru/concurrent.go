package lru

import (
	"fmt"
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/Yiling-J/theine-go"
	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/elastic/go-freelru"
	"github.com/maypok86/otter/v2"
	phuslu "github.com/phuslu/lru"
	"github.com/scalalang2/golang-fifo/sieve"
)

// libraries have caches for many goroutines. distkit is the first.
var libraries = []string{"distkit", "phuslu", "freelru", "golang-fifo", "theine", "otter"}

// newCache returns a cache of that library for n entries. A ttl of 0 means none.
func newCache[V any](library string, n int, ttl time.Duration) cache[V] {
	switch library {
	case "distkit":
		c := bar.Must(lru.NewConcurrent[string, V](n, lru.WithTTL(ttl)))
		return cache[V]{c.Get, func(k string, v V) { c.Set(k, v) }}
	case "phuslu":
		if ttl > 0 {
			c := phuslu.NewTTLCache[string, V](n)
			return cache[V]{c.Get, func(k string, v V) { c.Set(k, v, ttl) }}
		}
		c := phuslu.NewLRUCache[string, V](n)
		return cache[V]{c.Get, func(k string, v V) { c.Set(k, v) }}
	case "freelru":
		c := bar.Must(freelru.NewSharded[string, V](uint32(n), hash32))
		c.SetLifetime(ttl)
		return cache[V]{c.Get, func(k string, v V) { c.Add(k, v) }}
	case "golang-fifo":
		c := sieve.New[string, V](n, ttl)
		bar.Defer(c.Close)
		return cache[V]{c.Get, c.Set}
	case "theine":
		c := bar.Must(theine.NewBuilder[string, V](int64(n)).Build())
		bar.Defer(c.Close)
		return cache[V]{c.Get, func(k string, v V) { c.SetWithTTL(k, v, 1, ttl) }}
	case "otter":
		o := &otter.Options[string, V]{MaximumSize: n}
		if ttl > 0 {
			o.ExpiryCalculator = otter.ExpiryWriting[string, V](ttl)
		}
		c := bar.Must(otter.New(o))
		return cache[V]{c.GetIfPresent, func(k string, v V) { c.Set(k, v) }}
	}
	panic("unknown library " + library)
}

// workload describes a row of the caches for many goroutines.
type workload[V any] struct {
	job      job[V]
	newValue func(uint64) V
	capacity int
	ttl      time.Duration
	note     string
}

func (w workload[V]) row(name string, goroutines int, peers ...string) bar.Row {
	setup := func(library string) bar.Setup {
		return func() bar.Op { return w.job.start(newCache[V](library, w.capacity, w.ttl), w.newValue) }
	}
	if goroutines > 1 {
		name += fmt.Sprintf(", %d goroutines", goroutines)
	}
	if peers == nil {
		peers = libraries[1:]
	}
	r := bar.Row{Name: name, Goroutines: goroutines, Note: w.note, Ours: setup(libraries[0]), Peers: bar.Peers{}}
	for _, library := range peers {
		r.Peers[library] = setup(library)
	}
	return r
}

func concurrentRows() []bar.Row {
	const counts = "the default policy counts the uses of keys, which raises the hit ratio; the peer does not"
	hit := workload[*user]{hits, newUser, roomy, 0, ""}
	evicting := workload[*user]{evictions, newUser, entries, 0, counts}
	rows := []bar.Row{
		hit.row("`Concurrent.Get`, hit", 1),
		hit.row("`Concurrent.Get`, hit", 256),
		workload[*user]{hotKey, newUser, roomy, 0, ""}.row("`Concurrent.Get`, one hot key", 256),
	}
	for _, goroutines := range []int{1, 256} {
		const name, lockFree = "75 % `Get`, 25 % `Set`", "a `Set` does more, so that a `Get` needs no lock"
		rows = append(rows,
			workload[*user]{mixed[*user], newUser, roomy, 0, lockFree}.row(name, goroutines),
			workload[*user]{mixed[*user], newUser, roomy, time.Hour, lockFree}.row(name+", with a TTL", goroutines),
			workload[record]{mixed[record], newRecord, roomy, 0, lockFree}.row(name+", values of 256 bytes", goroutines))
	}
	rows = append(rows, evicting.row("`Concurrent.Set` that evicts", 1), evicting.row("`Concurrent.Set` that evicts", 256))
	evicting.note = ""
	return append(rows, evicting.row("the same, against caches that count uses", 256, "otter", "theine"))
}

// bytesPerEntry measures a full cache that has evicted twice its capacity. It includes the string
// headers and the values, but not the memory that they point to.
func bytesPerEntry[V any](library string, value V) string {
	keys := bar.Sequence(3 * entries)
	defer runtime.KeepAlive(keys)
	return fmt.Sprintf("%.0f", float64(testkit.LiveBytes(func() any {
		c := newCache[V](library, entries, 0)
		for i := range 3 * entries {
			c.set(keys.String(i), value)
		}
		return c
	}))/entries)
}

// collection returns the processor time of the fastest of some garbage collections, while a cache of
// a million entries is alive.
func collection(library string) string {
	defer bar.CleanUp()
	c := newCache[*user](library, many, 0)
	keys := bar.Sequence(many)
	defer runtime.KeepAlive(c)
	for i := range many {
		c.set(keys.String(i), newUser(uint64(i)))
	}
	spent := func() float64 {
		runtime.GC()
		s := []metrics.Sample{{Name: "/cpu/classes/gc/total:cpu-seconds"}}
		metrics.Read(s)
		return s[0].Value.Float64()
	}
	fastest := time.Hour.Seconds()
	before := spent()
	for range 7 {
		after := spent()
		fastest = min(fastest, after-before)
		before = after
	}
	return fmt.Sprintf("%.0f ms", 1000*fastest)
}

var memoryTable = bar.Table{Name: "Memory of the caches for many goroutines", Rows: func() [][]string {
	rows := [][]string{{"library", "bytes for an entry", "with a value of 256 bytes", "one garbage collection, a million entries"}}
	for _, library := range libraries {
		gc := collection(library)
		rows = append(rows, []string{library, bytesPerEntry(library, new(user)), bytesPerEntry(library, record{}), gc})
		bar.CleanUp()
	}
	return rows
}}
