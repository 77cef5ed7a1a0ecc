package hints

import "time"

const (
	// maxConcurrency is the maximum number of sends of one replay at a time.
	maxConcurrency = 64
	// minSample is a number of sends among which one is fast, unless all have waited in a queue.
	minSample = 8
	// harmlessDelay is a wait in the owner's queue that a replay does not avoid.
	harmlessDelay = 5 * time.Millisecond
)

// concurrency finds the number of sends at a time that leaves the owner free for its own callers. A
// timeout would tell that too late, because those have shorter deadlines. So it looks for a standing
// queue, as CoDel does: one in which even the fastest send of a sample has waited.
type concurrency struct {
	limit  int
	round  int           // successes since the limit last changed
	base   time.Duration // the time of a send that does not wait, or 0 during the first sample
	queued bool          // the last sample has shown a queue

	// These describe the current sample.
	sends          int
	total, fastest time.Duration
}

// succeeded adapts the limit to a send that has taken the time d.
func (c *concurrency) succeeded(d time.Duration) {
	if c.sends == 0 || d < c.fastest {
		c.fastest = d
	}
	c.sends++
	c.total += d
	if c.sends >= max(c.limit, minSample) {
		c.endSample()
	}

	c.round++
	if c.round >= c.limit && !c.queued {
		c.round = 0
		c.limit = min(c.limit+1, maxConcurrency)
	}
}

// endSample halves the limit if a standing queue has made the sends half as slow again. A lower threshold
// would take group commit for a queue: there a lone write takes one fsync, and concurrent writes up to two.
func (c *concurrency) endSample() {
	mean := c.total / time.Duration(c.sends)
	// A sample may also be fast because its hints are small, and as the base it would make all others seem
	// queued. So the base falls only after a halving, or while the limit is low anyway.
	if c.base == 0 || (mean < c.base && (c.queued || c.limit <= minSample)) {
		c.base = mean
	}
	waited := c.fastest - c.base
	c.queued = waited > max(c.base/2, harmlessDelay)
	c.sends = 0
	c.total = 0

	switch {
	case c.queued && c.limit > 1:
		c.halve()
	case c.queued:
		// One send at a time makes no queue. The owner may have become slower, or the hints larger.
		c.base += waited / 4
	}
}

func (c *concurrency) halve() {
	c.limit = max(1, c.limit/2)
	c.round = 0
}
