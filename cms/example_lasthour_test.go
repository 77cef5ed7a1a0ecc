package cms_test

import (
	"fmt"
	"log"
	"slices"
	"sync"
	"time"

	"github.com/distkit/distkit/cms"
)

const (
	periods = 6   // periods per hour
	seconds = 600 // seconds per period

	// tracked is the size of each TopK. It exceeds the 20 keys displayed, because a
	// key can be in the global top 20 without being in any one server's top 20.
	tracked = 200
)

// lastHour counts one server's requests, using one TopK per period.
type lastHour struct {
	mu     sync.Mutex
	counts [periods]*cms.TopK
	period [periods]int64 // the period that each element of counts belongs to
}

func newLastHour() (*lastHour, error) {
	h := new(lastHour)
	for i := range h.counts {
		var err error
		h.counts[i], err = cms.NewTopK(tracked)
		if err != nil {
			return nil, err
		}
	}
	return h, nil
}

func (h *lastHour) add(now time.Time, key string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	period := now.Unix() / seconds
	i := period % periods
	if h.period[i] != period { // these counts are an hour old
		h.counts[i].Reset()
		h.period[i] = period
	}
	h.counts[i].AddString(key)
}

// top returns the counts for the last hour.
func (h *lastHour) top(now time.Time) (*cms.TopK, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	sum, err := cms.NewTopK(tracked)
	if err != nil {
		return nil, err
	}
	for i, counts := range h.counts {
		if h.period[i] > now.Unix()/seconds-periods {
			if err := sum.Merge(counts); err != nil {
				return nil, err
			}
		}
	}
	return sum, nil
}

// merge combines per-server counts that were serialized with MarshalBinary.
func merge(encodings [][]byte) (*cms.TopK, error) {
	sum, err := cms.NewTopK(tracked)
	if err != nil {
		return nil, err
	}
	for _, encoded := range encodings {
		var server cms.TopK
		if err := server.UnmarshalBinary(encoded); err != nil {
			return nil, err
		}
		if err := sum.Merge(&server); err != nil {
			return nil, err
		}
	}
	return sum, nil
}

// This example finds the top 20 keys in the last hour across several servers.
func ExampleTopK_Merge_lastHour() {
	now := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	var encodings [][]byte
	for range 3 { // servers
		requests, err := newLastHour()
		if err != nil {
			log.Fatal(err)
		}
		for minute := range 120 {
			at := now.Add(time.Duration(minute-119) * time.Minute)
			requests.add(at, "GET /")
			if minute < 60 {
				requests.add(at, "GET /breakfast")
			} else if minute%3 == 0 {
				requests.add(at, "GET /lunch")
			}
		}
		counts, err := requests.top(now)
		if err != nil {
			log.Fatal(err)
		}
		encoded, err := counts.MarshalBinary()
		if err != nil {
			log.Fatal(err)
		}
		encodings = append(encodings, encoded)
	}

	top, err := merge(encodings)
	if err != nil {
		log.Fatal(err)
	}
	items := slices.Collect(top.Items())
	for i, item := range items[:min(20, len(items))] {
		next := top.MinCount()
		if len(items) > 20 {
			next = max(next, items[20].Count)
		}
		certain := item.Count-item.Error > next // guaranteed to be in the top 20
		fmt.Printf("%d. %s: %d requests, certain: %t\n", i+1, item.Key, item.Count, certain)
	}
	// Output:
	// 1. GET /: 153 requests, certain: true
	// 2. GET /lunch: 51 requests, certain: true
}
