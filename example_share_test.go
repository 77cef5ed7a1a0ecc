package distkit_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/hll"
)

// A board is storage shared by all processes. In Redis, use one hash per period.
type board interface {
	Put(period int64, process string, data []byte) error // HSET, and EXPIRE after two hours
	All(period int64) ([][]byte, error)                  // HVALS
}

const periods, periodSeconds = 12, 300 // an hour

type sketches struct {
	urls     *cms.TopK
	visitors *hll.Sketch
}

func newSketches() sketches {
	urls, _ := cms.NewTopK(200) // track extra: a global top-20 URL may not be in any local top 20
	visitors, _ := hll.New(14)
	return sketches{urls, visitors}
}

// traffic counts one process's requests.
type traffic struct {
	id       string // unique per run, so a restart does not overwrite earlier counts
	mu       sync.Mutex
	byPeriod map[int64]sketches
}

func newTraffic() *traffic { return &traffic{id: rand.Text(), byPeriod: map[int64]sketches{}} }

func (t *traffic) add(now time.Time, url, visitor string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := now.Unix() / periodSeconds
	if _, ok := t.byPeriod[p]; !ok {
		t.byPeriod[p] = newSketches()
	}
	t.byPeriod[p].urls.AddString(url)
	t.byPeriod[p].visitors.AddString(visitor)
}

// publish overwrites this process's stored sketches, so it is safe to retry.
func (t *traffic) publish(now time.Time, b board) (err error) {
	encoded := map[int64][]byte{}
	t.mu.Lock()
	maps.DeleteFunc(t.byPeriod, func(p int64, _ sketches) bool { return p <= now.Unix()/periodSeconds-periods })
	for p, s := range t.byPeriod {
		data, err1 := s.urls.MarshalBinary()
		data, err2 := s.visitors.AppendBinary(data)
		encoded[p], err = data, errors.Join(err, err1, err2)
	}
	t.mu.Unlock()
	for p, data := range encoded {
		if err == nil {
			err = b.Put(p, t.id, data)
		}
	}
	return err
}

// lastHour merges the sketches that all processes have published for the last hour.
func lastHour(now time.Time, b board) (sketches, error) {
	sum, part := newSketches(), newSketches()
	for age := range int64(periods) {
		stored, err := b.All(now.Unix()/periodSeconds - age)
		if err != nil {
			return sketches{}, err
		}
		for _, data := range stored {
			r := bytes.NewReader(data)
			_, err1 := part.urls.ReadFrom(r)
			_, err2 := part.visitors.ReadFrom(r)
			if err := errors.Join(err1, err2, sum.urls.Merge(part.urls), sum.visitors.Merge(part.visitors)); err != nil {
				return sketches{}, err
			}
		}
	}
	return sum, nil
}

// memoryBoard stands in for Redis or a database.
type memoryBoard map[int64]map[string][]byte

func (b memoryBoard) Put(period int64, process string, data []byte) error {
	if b[period] == nil {
		b[period] = map[string][]byte{}
	}
	b[period][process] = data
	return nil
}

func (b memoryBoard) All(period int64) ([][]byte, error) {
	return slices.Collect(maps.Values(b[period])), nil
}

// Three processes track the last hour's top URLs and unique visitors. Each publishes its own
// sketches, and readers merge them.
func Example_sharedSketches() {
	shared := memoryBoard{}
	processes := []*traffic{newTraffic(), newTraffic(), newTraffic()}
	var now time.Time
	for minute := range 120 {
		now = time.Date(2026, 1, 2, 3, minute, 0, 0, time.UTC)
		for _, t := range processes {
			t.add(now, "/", fmt.Sprint("visitor ", minute))
			t.add(now, []string{"/news", "/news", "/about"}[minute%3], "ann")
			if err := t.publish(now, shared); err != nil {
				log.Fatal(err)
			}
		}
	}

	hour, err := lastHour(now, shared)
	if err != nil {
		log.Fatal(err)
	}
	top := slices.Collect(hour.urls.Items())
	for _, item := range top[:min(20, len(top))] {
		fmt.Println(item.Key, item.Count)
	}
	fmt.Println(hour.visitors.Estimate(), "visitors")
	// Output:
	// / 180
	// /news 120
	// /about 60
	// 61 visitors
}
