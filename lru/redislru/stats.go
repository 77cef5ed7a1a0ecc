package redislru

import (
	"time"

	"github.com/distkit/distkit/lru"
)

// Stats holds the counts of one process since New.
type Stats struct {
	// Local has the counts of the first level. Its Hits and Misses stay 0 unless
	// WithLocal(lru.WithStats()) is set. Its Loads include those from the second level.
	Local lru.Stats

	SecondLevelHits   uint64 // keys that were found in Redis, or known there to be absent
	SecondLevelMisses uint64 // keys that were looked up in Redis, and then loaded from the store
	CodecErrors       uint64 // values that could not be encoded without loss, or decoded

	// Invalidations, counted for each key. One for all keys counts once.
	Sent     uint64 // acknowledged by Redis
	Received uint64 // applied here, including the invalidations of this process
	Failed   uint64 // not sent at the first attempt
	Unsent   uint64 // waiting for a retry now

	// Resets counts how often all values of this process expired: after InvalidateAll, after Redis
	// lost data or failed over, and once in each WithMaxStaleness without a subscription.
	Resets uint64
	// Unsubscribed is the time for which this process could not prove that it receives all
	// invalidations.
	Unsubscribed time.Duration
}

// Stats returns the counts of c.
func (c *Cache[K, V]) Stats() Stats {
	if c.local == nil {
		return Stats{}
	}
	s := Stats{
		Local:             c.local.Stats(),
		SecondLevelHits:   c.source.hits.Load(),
		SecondLevelMisses: c.source.misses.Load(),
		CodecErrors:       c.source.codecErrors.Load(),
	}
	s.Sent, s.Failed, s.Unsent = c.outbox.stats()
	s.Received, s.Resets, s.Unsubscribed = c.follower.stats()
	return s
}
