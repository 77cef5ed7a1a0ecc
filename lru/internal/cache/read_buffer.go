package cache

import "sync/atomic"

// readBuffers passes the hashes of sampled keys from lock-free Gets to the Adaptive policy. Misses
// have a separate buffer so that a flood of lookups for unknown keys cannot crowd out the hits.
type readBuffers struct{ hits, misses readBuffer }

func (b *readBuffers) empty() bool { return b.hits.count.Load() == 0 && b.misses.count.Load() == 0 }

// readBuffer is a lossy buffer, as in Caffeine. Any goroutine can add a hash, and one that holds
// the shard lock later drains them. Hashes are dropped when the buffer is full or contended, which
// happens only when reads are plentiful.
type readBuffer struct {
	count  atomic.Uint32
	hashes [readBufferSize]atomic.Uint32 // 0 marks an empty slot, so a hash of 0 is dropped
}

const readBufferSize = 64

func (b *readBuffer) add(hash uint32) {
	if n := b.count.Load(); n < readBufferSize && b.count.CompareAndSwap(n, n+1) {
		b.hashes[n].Store(hash)
	}
}

// drain passes each buffered hash to record, and empties the buffer.
func (b *readBuffer) drain(record func(hash uint32)) {
	n := b.count.Load()
	if n == 0 {
		return
	}
	for k := range b.hashes[:n] {
		if hash := b.hashes[k].Swap(0); hash != 0 {
			record(hash)
		}
	}
	b.count.Store(0)
}
