package rolling

import (
	"fmt"
	"slices"
	"sort"
	"time"
)

// entry records the events allowed at one time. Totals may wrap, since only differences matter.
type entry struct{ at, totalBefore int64 }

// log is one key's state.
type log struct {
	entries []entry // in strictly ascending time order, each with at least one event
	expired int     // the number of leading entries whose space add can reuse
	total   int64
	now     int64 // time of the latest operation, or 0 if the key is not stored

	// offsets holds an amount to add to each totalBefore in the first blocks of entries, so that a refund
	// need not rewrite every later entry. It covers only full blocks, and is nil until a refund skips one.
	offsets *[]int64
}

const blockSize = 256

// search returns the index of the first unexpired entry for which f is true, like sort.Search.
func (l *log) search(f func(i int) bool) int {
	low := l.expired
	for ; low < l.expired+2; low++ { // the answer is usually one of the first two
		if low == len(l.entries) || f(low) {
			return low
		}
	}
	return low + sort.Search(len(l.entries)-low, func(i int) bool { return f(low + i) })
}

// after returns the index of the first unexpired entry later than t. Every decision calls it, so it avoids
// search's function calls. The first probe is the oldest entry, which is the result for the longest period.
func (l *log) after(t int64) int {
	low, high := l.expired, len(l.entries)
	for i := low; low < high; i = (low + high) / 2 {
		if l.entries[i].at > t {
			high = i
		} else {
			low = i + 1
		}
	}
	return low
}

// eventsFrom returns the number of events in entries[i:].
func (l *log) eventsFrom(i int) int64 {
	if i == len(l.entries) {
		return 0
	}
	events := l.total - l.entries[i].totalBefore
	if l.offsets != nil && i/blockSize < len(*l.offsets) {
		events -= (*l.offsets)[i/blockSize]
	}
	return events
}

// decide stores the decision for n events in r, and returns the events to record.
func (l *log) decide(r *Result, limits []Limit, n int64, peek bool) (consumed int64) {
	for index, limit := range limits {
		start := l.now - int64(limit.Period)
		u := Usage{Events: l.eventsFrom(l.after(start))}
		if u.Events > 0 {
			u.ResetAfter = time.Duration(l.entries[len(l.entries)-1].at - start)
		}
		if room := limit.Events - n; n > 0 && room >= 0 && u.Events > room {
			last := l.search(func(i int) bool { return l.eventsFrom(i+1) <= room })
			u.RetryAfter = time.Duration(l.entries[last].at - start)
		}
		consider(r, index, limit, u, n)
	}
	return conclude(r, limits, n, peek)
}

// maxUsage caps a key's events after charges, so that they cannot overflow here or in rolling.lua.
const maxUsage = 1 << 51

// add records n events at l.now.
func (l *log) add(n int64) {
	n = min(n, maxUsage-l.eventsFrom(l.expired))
	if n > 0 && (len(l.entries) == 0 || l.entries[len(l.entries)-1].at < l.now) {
		if len(l.entries) == cap(l.entries) {
			l.dropExpired()
		}
		l.entries = append(l.entries, entry{l.now, l.total})
	}
	l.total += n
}

// dropExpired reuses the expired entries' space, if there is enough to pay for moving the others.
func (l *log) dropExpired() {
	l.flatten()
	if 8*l.expired >= len(l.entries) {
		l.entries = slices.Delete(l.entries, 0, l.expired)
	} else {
		l.entries = l.entries[l.expired:]
	}
	l.expired = 0
}

// removeNewest removes the last n events.
func (l *log) removeNewest(n int64) {
	n = min(n, l.eventsFrom(l.expired))
	kept := l.search(func(i int) bool { return l.eventsFrom(i) <= n })
	if l.offsets != nil && kept/blockSize < len(*l.offsets) {
		l.flatten()
	}
	l.entries = l.entries[:kept]
	l.total -= n
}

// removeFrom removes the first n events in entries[first:].
func (l *log) removeFrom(first int, n int64) {
	n = min(n, l.eventsFrom(first))
	rest := l.eventsFrom(first) - n
	end := first
	for end < len(l.entries) && l.eventsFrom(end+1) >= rest {
		end++
	}
	l.total -= n
	if end > first {
		l.flatten()
		l.entries = slices.Delete(l.entries, first, end)
	}
	if end > first && rest > 0 {
		l.entries[first].totalBefore = l.total - rest
	}
	l.lower(min(first+1, len(l.entries)), n)
}

// lower subtracts n from the running totals of entries[from:].
func (l *log) lower(from int, n int64) {
	if first, end := (from+blockSize-1)/blockSize, len(l.entries)/blockSize; first < end {
		if l.offsets == nil {
			l.offsets = new([]int64)
		}
		*l.offsets = append(*l.offsets, make([]int64, end-len(*l.offsets))...)
		later := (*l.offsets)[first:]
		for i := range later {
			later[i] -= n
		}
		addToTotals(l.entries[from:first*blockSize], -n)
		from = end * blockSize
	}
	addToTotals(l.entries[from:], -n)
}

// flatten applies the offsets to their entries. It must be called before entries move.
func (l *log) flatten() {
	if l.offsets != nil {
		for block, offset := range *l.offsets {
			addToTotals(l.entries[block*blockSize:][:blockSize], offset)
		}
		l.offsets = nil
	}
}

func addToTotals(entries []entry, n int64) {
	for i := range entries {
		entries[i].totalBefore += n
	}
}

// trim marks the entries at or before t as expired. The scan passes each entry only once, and usually ends
// within a step or two.
func (l *log) trim(t int64) {
	for l.expired < len(l.entries) && l.entries[l.expired].at <= t {
		l.expired++
	}
}

// shrink moves the unexpired entries to an array that fits them.
func (l *log) shrink() {
	l.flatten()
	l.entries = append([]entry(nil), l.entries[l.expired:]...)
	l.expired = 0
}

// check validates the newest entries. Checking all of them would make a long log quadratic.
func (l *log) check() error {
	next := l.now + 1
	for i := len(l.entries) - 1; i >= max(l.expired, len(l.entries)-64); i-- {
		if l.entries[i].at >= next || l.eventsFrom(i) <= l.eventsFrom(i+1) {
			return fmt.Errorf("entry %d of %d is empty or out of order", i, len(l.entries))
		}
		next = l.entries[i].at
	}
	return nil
}
