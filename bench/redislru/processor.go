package redislru

import (
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/bench/redisserver"
	"github.com/redis/go-redis/v9"
)

// processorTime returns the seconds for which Redis has used a processor while f ran.
func processorTime(f func()) float64 {
	client := redis.NewClient(&redis.Options{Addr: redisserver.Address()})
	defer client.Close()
	used := func() float64 {
		cpu := bar.Must(client.InfoMap(ctx, "cpu").Result())["CPU"]
		return bar.Must(strconv.ParseFloat(cpu["used_cpu_sys"], 64)) + bar.Must(strconv.ParseFloat(cpu["used_cpu_user"], 64))
	}
	before := used()
	f()
	return used() - before
}

// processorTimes returns what a call of each row costs Redis, whose one thread all processes share.
func processorTimes(rows ...bar.Row) [][]string {
	table := [][]string{{"job", "distkit", "go-redis/cache", "rueidis", "ratio to rueidis"}}
	for _, r := range rows {
		ours := microsPerCall(r.Ours, r.Goroutines)
		goRedis := microsPerCall(r.Peers["go-redis/cache"], r.Goroutines)
		rueidis := microsPerCall(r.Peers["rueidis"], r.Goroutines)
		micros := func(x float64) string { return fmt.Sprintf("%.1f µs", x) }
		table = append(table, []string{r.Name, micros(ours), micros(goRedis), micros(rueidis), fmt.Sprintf("%.1fx", ours/rueidis)})
	}
	return table
}

func microsPerCall(setup bar.Setup, goroutines int) float64 {
	const passes = 3 // within a pass, no two callers have the same key
	defer bar.CleanUp()
	op := setup()
	goroutines = max(1, goroutines)
	seconds := processorTime(func() {
		for pass := range passes {
			var callers sync.WaitGroup
			for g := range goroutines {
				callers.Go(func() {
					for i := g * keyCount / goroutines; i < (g+1)*keyCount/goroutines; i++ {
						op(pass*keyCount + i)
					}
				})
			}
			callers.Wait()
		}
	})
	return seconds * 1e6 / (passes * keyCount)
}

// fleetTimes returns the share of one Redis that each process takes by following the stream. A process is
// a cache with a client of its own. What the writer alone costs is subtracted.
func fleetTimes() [][]string {
	const processes = 40
	rates := []int{0, 20, 200, 2000}
	writer := ours(small)
	bar.Defer(writer.close)
	var alone []float64
	for _, rate := range rates {
		alone = append(alone, shareOfRedis(writer, rate))
	}

	for range processes {
		bar.Defer(ours(small).close)
	}
	table := [][]string{{"writes a second", "share of Redis for each process", "processes that fill Redis"}}
	for i, rate := range rates {
		each := (shareOfRedis(writer, rate) - alone[i]) / processes
		table = append(table, []string{strconv.Itoa(rate), fmt.Sprintf("%.2f %%", 100*each), fmt.Sprintf("%.0f", (1-alone[i])/each)})
	}
	return table
}

// shareOfRedis writes at an even rate for some seconds, and returns the share of that time in which Redis was busy.
func shareOfRedis(writer cache, perSecond int) float64 {
	const seconds = 3
	began := time.Now()
	used := processorTime(func() {
		var writes sync.WaitGroup
		for i := range seconds * perSecond {
			time.Sleep(time.Duration(i)*time.Second/time.Duration(perSecond) - time.Since(began))
			writes.Go(func() { writer.set(strconv.Itoa(i), ada) })
		}
		writes.Wait()
		time.Sleep(seconds*time.Second - time.Since(began))
	})
	return used / time.Since(began).Seconds()
}
