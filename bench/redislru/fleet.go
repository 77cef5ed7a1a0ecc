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
	table := [][]string{{"caches", "writes per second", "Redis CPU", "median `Set`", "p99 `Set`", "deferred invalidations", "staleness, worst of 5"}}
	var version atomic.Int64
	store := lru.ReadOnly(func(context.Context, string) (*user, error) { return &user{Age: int(version.Load())}, nil })
	writer, closeWriter := open(loopback, smallCapacity)
	// Clean up the writer last. If Redis is overloaded, its backlog drains faster without the readers.
	defer bar.Defer(func() {
		bar.Check(flush(writer))
		closeWriter()
	})

	var readers []cache
	for _, size := range []int{40, 200, 1000} {
		for len(readers) < size {
			c := ours(deployment{address: redisserver.Address, store: store}, smallCapacity)
			bar.Defer(c.close)
			readers = append(readers, c)
		}
		for _, rate := range []int{20, 200} {
			before := writer.Stats().Failed
			cpu, latencies := writeSteadily(writer, rate)
			deferred := writer.Stats().Failed - before
			median := millis(percentile(latencies, 50))
			if 2*deferred > uint64(len(latencies)) {
				median = "n/a" // most calls only queued their invalidation
			}
			row := []string{
				strconv.Itoa(size), strconv.Itoa(rate), fmt.Sprintf("%.0f%%", 100*cpu),
				median, millis(percentile(latencies, 99)), fmt.Sprint(deferred, " of ", len(latencies)),
			}
			if flush(writer) != nil {
				return append(table, append(row, fmt.Sprint(writer.Stats().Unsent, " unsent after 1 min")))
			}
			table = append(table, append(row, millis(worstStaleness(writer, readers, &version, rate))))
		}
	}
	return table
}

func flush(writer *userCache) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return writer.Flush(ctx)
}

// worstStaleness runs five probes during a separate series of writes, because each probe makes every
// cache reload and would distort the CPU and latency results.
func worstStaleness(writer *userCache, readers []cache, version *atomic.Int64, perSecond int) (worst time.Duration) {
	var probes sync.WaitGroup
	probes.Go(func() {
		for range 5 {
			time.Sleep(500 * time.Millisecond)
			worst = max(worst, probeStaleness(writer, readers, version))
		}
	})
	writeSteadily(writer, perSecond)
	probes.Wait()
	return worst
}

// probeStaleness updates a key that every reader has cached, and returns the time from the start of
// the write until all of them serve the new version.
func probeStaleness(writer *userCache, readers []cache, version *atomic.Int64) time.Duration {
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
	bar.Check(writer.Set(ctx, key, ada))
	awaitVersion()
	return time.Since(start)
}

// writeSteadily writes at a constant rate for six seconds. It returns the fraction of one core that
// Redis used, and the latency of each write.
func writeSteadily(writer *userCache, perSecond int) (cpu float64, latencies []time.Duration) {
	latencies = make([]time.Duration, 6*perSecond)
	began := time.Now()
	used := cpuTime(func() {
		var writes sync.WaitGroup
		for i := range latencies {
			time.Sleep(time.Duration(i)*time.Second/time.Duration(perSecond) - time.Since(began))
			writes.Go(func() {
				start := time.Now()
				bar.Check(writer.Set(ctx, strconv.Itoa(i), ada))
				latencies[i] = time.Since(start)
			})
		}
		writes.Wait()
	})
	return used / time.Since(began).Seconds(), latencies
}
