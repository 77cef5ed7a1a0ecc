package batch

import "sync/atomic"

// SizeEstimate is a moving average of a cache's reply size per key, used to predict how many reads
// fit in a batch.
//
// A miss counts as the size of the value that its load stores, or zero if there is none, since that
// is what the next read returns. If all misses counted as zero, a cache that had just loaded 400
// values of 100 kB would read them back in four 10 MB batches.
type SizeEstimate struct{ bytes atomic.Int64 }

// InitialEstimate limits a new cache to about four reads per batch until it has seen small replies.
// With 20 reads per batch, a burst of 100 kB values could time out together. The trade-off is that
// a cold start on a high-latency link takes a few round trips to reach full throughput.
const InitialEstimate = maxBytes / 4

// Set replaces the average.
func (e *SizeEstimate) Set(bytes int) { e.bytes.Store(int64(bytes)) }

// Observe adds a reply size to the average, with weight 1/32. The weight is low because small
// replies arrive first in a burst. Concurrent updates may be lost, which is acceptable for an
// estimate.
func (e *SizeEstimate) Observe(bytes int) {
	average := e.bytes.Load()
	e.bytes.Store(average + (int64(bytes)-average)/32)
}
