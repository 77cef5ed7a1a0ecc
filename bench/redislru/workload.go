package redislru

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/bench/redisserver"
)

// Parameters of the end-to-end workload.
const (
	workloadCaches   = 4
	workloadCapacity = 1000
	callersPerCache  = 8
	callsPerCaller   = 2500
	callInterval     = 8 * time.Millisecond // 4,000 calls per second in total
	databaseLatency  = 2 * time.Millisecond
)

// record is a database row whose value is a version number.
type record struct {
	writing      sync.Mutex
	committed    atomic.Int64 // the version in the database
	acknowledged atomic.Int64 // the newest version whose write has returned
}

// slowDatabase stores the version of each record in user.Age.
type slowDatabase struct {
	database
	records map[string]*record
	loads   atomic.Int64
}

func (d *slowDatabase) Load(_ context.Context, key string) (*user, error) {
	d.loads.Add(1)
	version := d.records[key].committed.Load()
	time.Sleep(databaseLatency)
	return &user{ada.Name, ada.Mail, int(version)}, nil
}

func (d *slowDatabase) Save(_ context.Context, key string, u *user) error {
	time.Sleep(databaseLatency)
	d.records[key].committed.Store(int64(u.Age))
	return nil
}

// write stores the next version of key through c.
func (d *slowDatabase) write(c cache, key string) {
	r := d.records[key]
	r.writing.Lock()
	defer r.writing.Unlock()
	version := r.committed.Load() + 1
	c.set(key, &user{ada.Name, ada.Mail, int(version)})
	r.acknowledged.Store(version)
}

func workloadTable() [][]string {
	return [][]string{
		{"library", "mean read latency", "p99 read latency", "database loads", "stale reads"},
		runWorkload("distkit", ours),
		runWorkload("rueidisaside", rueidisAside),
		runWorkload("go-redis/cache", goRedisCache),
	}
}

// runWorkload sends the same seeded calls to each library, starting with empty caches. A read is stale
// if it misses a write that had returned before the read began.
func runWorkload(name string, newCache library) []string {
	keys := newKeys(keyCount)
	db := &slowDatabase{records: make(map[string]*record)}
	for i := range keyCount {
		db.records[keys.String(i)] = new(record)
	}
	defer bar.CleanUp()
	caches := make([]cache, workloadCaches)
	for i := range caches {
		caches[i] = newCache(deployment{address: redisserver.RemoteAddress, store: db}, workloadCapacity)
		bar.Defer(caches[i].close)
	}

	latencies := make([][]time.Duration, workloadCaches*callersPerCache)
	var stale atomic.Int64
	var callers sync.WaitGroup
	for i := range latencies {
		callers.Go(func() {
			c := caches[i%workloadCaches]
			random := rand.New(rand.NewPCG(1, uint64(i)))
			zipf := rand.NewZipf(random, 1.1, 1, keyCount-1)
			next := time.Now().Add(callInterval * time.Duration(i) / time.Duration(len(latencies)))
			for range callsPerCaller {
				next = next.Add(callInterval)
				time.Sleep(time.Until(next))
				key := keys.String(int(zipf.Uint64()))
				if random.IntN(100) == 0 {
					db.write(c, key)
					continue
				}
				want := db.records[key].acknowledged.Load()
				start := time.Now()
				if int64(c.load(key).Age) < want {
					stale.Add(1)
				}
				latencies[i] = append(latencies[i], time.Since(start))
			}
		})
	}
	callers.Wait()

	all := slices.Concat(latencies...)
	var sum time.Duration
	for _, d := range all {
		sum += d
	}
	mean := sum / time.Duration(len(all))
	return []string{name, millis(mean), millis(percentile(all, 99)), fmt.Sprint(db.loads.Load()), fmt.Sprint(stale.Load(), " of ", len(all))}
}

// percentile sorts samples and returns their p-th percentile.
func percentile(samples []time.Duration, p int) time.Duration {
	slices.Sort(samples)
	return samples[(len(samples)-1)*p/100]
}

func millis(d time.Duration) string { return fmt.Sprintf("%.2f ms", d.Seconds()*1000) }
