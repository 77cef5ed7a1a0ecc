package redislru

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/bench/redisserver"
	"github.com/distkit/distkit/lru"
)

// fleetTable measures the cost of many caches that follow one invalidation stream. Each cache has a
// dedicated client, as it would in a separate process.
func fleetTable() [][]string {
	table := [][]string{{"caches", "writes per second", "Redis CPU", "median `Set`", "p99 `Set`", "staleness, worst of 5"}}
	var version atomic.Int64
	store := lru.ReadOnly(func(context.Context, string) (*user, error) { return &user{Age: int(version.Load())}, nil })
	writer := ours(loopback, small)
	bar.Defer(writer.close)

	var readers []cache
	for _, size := range []int{40, 200, 1000} {
		for len(readers) < size {
			c := ours(deployment{redisserver.Address, store}, small)
			bar.Defer(c.close)
			readers = append(readers, c)
		}
		for _, rate := range []int{20, 200} {
			cpu, latencies := writeSteadily(writer, rate)

			// The probes make every cache reload, so they run during a second series of writes.
			var staleness time.Duration
			var probes sync.WaitGroup
			probes.Go(func() {
				for range 5 {
					time.Sleep(500 * time.Millisecond)
					staleness = max(staleness, probeStaleness(writer, readers, &version))
				}
			})
			writeSteadily(writer, rate)
			probes.Wait()
			table = append(table, []string{
				strconv.Itoa(size), strconv.Itoa(rate), fmt.Sprintf("%.0f%%", 100*cpu),
				millis(percentile(latencies, 50)), millis(percentile(latencies, 99)), millis(staleness),
			})
		}
	}
	return table
}

// probeStaleness updates a key that every reader has cached, and returns the time from the start of
// the write until all of them serve the new version.
func probeStaleness(writer cache, readers []cache, version *atomic.Int64) time.Duration {
	const key = "probe"
	awaitVersion := func() {
		var all sync.WaitGroup
		for _, c := range readers {
			all.Go(func() {
				for int64(c.get(key).Age) < version.Load() {
					time.Sleep(5 * time.Millisecond)
				}
			})
		}
		all.Wait()
	}
	awaitVersion()
	start := time.Now()
	version.Add(1)
	writer.set(key, ada)
	awaitVersion()
	return time.Since(start)
}

// writeSteadily writes at a constant rate for six seconds. It returns the fraction of one core that
// Redis used, and the latency of each write.
func writeSteadily(writer cache, perSecond int) (cpu float64, latencies []time.Duration) {
	latencies = make([]time.Duration, 6*perSecond)
	began := time.Now()
	used := cpuTime(func() {
		var writes sync.WaitGroup
		for i := range latencies {
			time.Sleep(time.Duration(i)*time.Second/time.Duration(perSecond) - time.Since(began))
			writes.Go(func() {
				start := time.Now()
				writer.set(strconv.Itoa(i), ada)
				latencies[i] = time.Since(start)
			})
		}
		writes.Wait()
	})
	return used / time.Since(began).Seconds(), latencies
}
