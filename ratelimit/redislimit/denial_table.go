package redislimit

import "github.com/distkit/distkit/ratelimit"

// denialTable holds cached rejections of type D by key hash. Those that Peek saw are kept apart and
// answer only Peek. Otherwise, a peek could cause a stale rejection of a request, or replace or evict
// the entry that would have rejected one during an outage.
type denialTable[D any] struct {
	decided twoGenCache[D] // recorded by decisions
	peeked  twoGenCache[D] // recorded by Peek
}

// put records the rejection of a request. It supersedes any that Peek has recorded.
func (t *denialTable[D]) put(h uint64, d D, now int64) {
	t.peeked.drop(h)
	t.decided.put(h, d, now, denialTTL)
}

// putPeeked records a rejection that Peek reported.
func (t *denialTable[D]) putPeeked(h uint64, d D, now int64) { t.peeked.put(h, d, now, denialTTL) }

// findForPeek returns the first rejection that reject derives from the key's entries, and whether there
// is one. It does not count as a hit.
func (t *denialTable[D]) findForPeek(h uint64, reject func(D) (ratelimit.Result, bool)) (ratelimit.Result, bool) {
	for _, c := range [...]*twoGenCache[D]{&t.decided, &t.peeked} {
		if d, ok := c.get(h); ok {
			if r, ok := reject(d); ok {
				return r, true
			}
		}
	}
	return ratelimit.Result{}, false
}

// forget removes the cached rejections for the key with hash h.
func (t *denialTable[D]) forget(h uint64) {
	t.decided.drop(h)
	t.peeked.drop(h)
}
