package quorum

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/quorum/internal/health"
)

// Stats has the counts of a coordinator and its views since New.
type Stats struct {
	// Background is the number of replica calls that writes and repairs have left running,
	// which WithMaxBackground limits, plus the canceled calls of reads that have yet to return.
	Background int

	Reads    uint64 // operations begun
	Writes   uint64 // operations begun; a batch counts each of its keys
	Unmet    uint64 // operations that missed their level: UnmetReads + UnmetWrites
	Calls    uint64 // replica calls sent
	Hedges   uint64 // replica calls sent from the budget of WithHedge
	Late     uint64 // values that arrived after their read had returned
	Missed   uint64 // owners that writes did not reach
	Repaired uint64 // replicas brought up to date

	UnmetReads  uint64 // reads that missed their level, or whose blocking repair did
	UnmetWrites uint64 // writes, and keys of batches, that missed their level

	read, write health.Counts // the response times of replicas
	n, r, w     int           // as passed to New, for Fresh
}

// counters are the live numbers behind Stats.
type counters struct {
	reads, writes, unmetReads, unmetWrites, calls, hedges, late, missed, repaired atomic.Uint64

	inline    atomic.Uint64 // reads on the caller's goroutine: each stands for a read and a call
	lingering atomic.Int64  // calls in progress whose read has returned
}

// Stats returns the counts of c and all its views together. You may call it at any time,
// even after Close.
func (c *Coordinator) Stats() Stats {
	if c == nil || c.shared == nil {
		return Stats{}
	}
	s := c.shared
	unmetReads := s.unmetReads.Load()
	unmetWrites := s.unmetWrites.Load()
	inline := s.inline.Load()
	return Stats{
		Background:  s.background.Used() + int(s.lingering.Load()),
		Reads:       s.reads.Load() + inline,
		Writes:      s.writes.Load(),
		Unmet:       unmetReads + unmetWrites,
		UnmetReads:  unmetReads,
		UnmetWrites: unmetWrites,
		Calls:       s.calls.Load() + inline,
		Hedges:      s.hedges.Load(),
		Late:        s.late.Load(),
		Missed:      s.missed.Load(),
		Repaired:    s.repaired.Load(),
		read:        s.readHealth.Times(),
		write:       s.writeHealth.Times(),
		n:           s.n,
		r:           s.r,
		w:           s.w,
	}
}

// ReadLatency returns the p-quantile, 0 ≤ p ≤ 1, of the time that one replica took to
// answer a read. It covers the last thousands of answers and is accurate to an eighth.
// Without answers it is 0.
func (s Stats) ReadLatency(p float64) time.Duration { return s.read.Quantile(p) }

// WriteLatency returns the p-quantile of the time that one replica took to acknowledge a
// write. It has the same range and accuracy as [Stats.ReadLatency].
func (s Stats) WriteLatency(p float64) time.Duration { return s.write.Quantile(p) }

// LogValue returns the most important counts and latencies for log/slog.
func (s Stats) LogValue() slog.Value {
	latency := func(name string, of *health.Counts) slog.Attr {
		return slog.Group(name, slog.Duration("p50", of.Quantile(0.5)), slog.Duration("p99", of.Quantile(0.99)))
	}
	return slog.GroupValue(
		slog.Uint64("reads", s.Reads), slog.Uint64("writes", s.Writes), slog.Uint64("failed", s.Unmet),
		slog.Int("background", s.Background), slog.Uint64("missed", s.Missed), slog.Uint64("repaired", s.Repaired),
		slog.Uint64("hedges", s.Hedges), latency("read", &s.read), latency("write", &s.write),
	)
}
