// Package redislru compares distkit's coherent cache with go-redis/cache and with the client-side
// cache of rueidis. All use one local redis-server, default options, keys of 24 bytes, and a small
// struct as the value. One caller makes one call after the other, and the database takes no time. The
// name of a row says where it differs from that.
// If redis-server is not installed, Suite prints a message and measures nothing.
package redislru

import (
	"fmt"
	"os"
	"strconv"
	"sync"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/bench/redisserver"
)

const (
	keyCount = 10_000
	roomy    = 10 * keyCount
	small    = 100 // a capacity with which reads of all keys in turn miss
)

// The notes for the rows that distkit loses.
const (
	checks    = "distkit asks with INFO whether a failover has brought the value back, and gives up on a Redis that hangs"
	leases    = "distkit takes a lease before it loads, so that one process loads the key and a slow load cannot store a replaced value"
	announces = "distkit appends to a stream, from which a process that was cut off catches up; go-redis/cache tells no other process"
)

// crowded returns r for 64 callers at once.
func crowded(r bar.Row) bar.Row {
	r.Name += ", 64 callers"
	r.Goroutines = 64
	return r
}

// Suite returns the comparisons for package redislru.
func Suite() bar.Suite {
	s := bar.Suite{Package: "redislru"}
	if redisserver.Installed() == "" {
		missing()
		return s
	}
	row := func(name string, capacity int, call func(cache, string) uint64, note string) bar.Row {
		return bar.Row{Name: name, Ours: calling(ours, capacity, call), Note: note, Peers: bar.Peers{
			"go-redis/cache": calling(goRedisCache, capacity, call), "rueidis": calling(rueidisCache, capacity, call),
		}}
	}
	hit := row("`Get`, hit in Redis", small, get, checks)
	miss := bar.Row{Name: "`Get`, miss in Redis", Ours: loading(ours), Note: leases, Peers: bar.Peers{
		"go-redis/cache": loading(goRedisCache), "rueidis": loading(rueidisCache),
	}}
	write := row("`Set`", roomy, set, announces)
	s.Rows = []bar.Row{
		row("`Get`, hit in the process", roomy, get, ""),
		{
			Name: "`Get`, hit in the process, 10,000 keys, against a cache without Redis", Ours: calling(ours, roomy, get),
			Peers: bar.Peers{"baseline, `lru.Backed`": calling(backed, roomy, get)},
			Note:  "redislru also reads a clock, to notice that its process was paused",
		},
		hit,
		crowded(hit),
		largeRow("`Get`, hit in Redis, 100 kB of bytes", rawBytes, checks),
		largeRow("`Get`, hit in Redis, 100 kB of JSON", inJSON, checks),
		miss,
		crowded(miss),
		write,
		crowded(write),
	}
	s.Tables = []bar.Table{
		{Name: "Redis's processor time for a call", Rows: func() [][]string {
			return processorTimes(crowded(hit), crowded(miss), crowded(write))
		}},
		{Name: "Redis's processor time for a fleet of 40 processes", Rows: fleetTimes},
	}
	return s
}

var missing = sync.OnceFunc(func() { fmt.Fprintln(os.Stderr, "redislru: redis-server is not installed, so nothing is measured") })

func get(c cache, key string) uint64 { return uint64(c.get(key).Age) }

func set(c cache, key string) uint64 {
	c.set(key, ada)
	return 1
}

var caches uint64

// newKeys returns n keys that no other cache has.
func newKeys(n int) bar.Keys {
	caches++
	number := caches << 32
	return bar.NewKeys(n, func() uint64 {
		number++
		return number
	})
}

// loading reads keys that no cache has read before, so that each is loaded and then stored in Redis.
func loading(newCache func(capacity int) cache) bar.Setup {
	return func() bar.Op {
		c := newCache(small)
		prefix := newKeys(1).String(0)
		bar.Defer(c.close)
		return func(i int) uint64 { return uint64(c.load(prefix + ":" + strconv.Itoa(i)).Age) }
	}
}

// calling makes a call for all keys in turn, after it has written and read each.
func calling(newCache func(capacity int) cache, capacity int, call func(cache, string) uint64) bar.Setup {
	return func() bar.Op {
		c := newCache(capacity)
		keys := newKeys(keyCount)
		bar.Defer(c.close)
		for _, prepare := range []func(cache, string) uint64{set, get, get} {
			for i := range keyCount {
				prepare(c, keys.String(i))
			}
		}
		return func(i int) uint64 { return call(c, keys.String(i%keyCount)) }
	}
}
