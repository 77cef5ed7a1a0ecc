package pbs

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/distkit/distkit/internal/nocopy"
)

// WARS models the one-way delays between a coordinator and a replica. Its functions sample the
// delay of a write (W), its acknowledgment (A), a read request (R) and its response (S). All four
// are required and must return nonnegative durations.
type WARS struct {
	W, A, R, S func(rng *rand.Rand) time.Duration
}

// Prediction is the result of a simulation.
type Prediction struct {
	NoEncoding nocopy.Hidden // makes encoders return an error instead of {}

	// Each slice has one entry per trial and is sorted.
	visible []time.Duration // time after a write completes until a new read would see it
	read    []time.Duration // read latency
	write   []time.Duration // write latency
}

// maxTrials keeps a Prediction under 512 MiB.
const maxTrials = 1 << 24

// Predict simulates writes to n replicas that wait for w acknowledgments, each followed by a read
// that waits for r responses. It returns an error unless 1 ≤ r, w ≤ n ≤ 1024 and 1 ≤ trials ≤ 2^24.
// It takes O(trials · n log n) time and uses 24 bytes per trial.
func Predict(n, r, w int, m WARS, trials int, rng *rand.Rand) (*Prediction, error) {
	switch {
	case n < 1 || n > 1024:
		return nil, fmt.Errorf("pbs: n is %d, want 1 to 1024", n)
	case r < 1 || r > n:
		return nil, fmt.Errorf("pbs: r is %d, want 1 to n = %d", r, n)
	case w < 1 || w > n:
		return nil, fmt.Errorf("pbs: w is %d, want 1 to n = %d", w, n)
	case trials < 1 || trials > maxTrials:
		return nil, fmt.Errorf("pbs: number of trials is %d, want 1 to %d", trials, maxTrials)
	case m.W == nil || m.A == nil || m.R == nil || m.S == nil:
		return nil, errors.New("pbs: WARS fields W, A, R and S must not be nil")
	case rng == nil:
		return nil, errors.New("pbs: random source is nil")
	}

	p := &Prediction{
		visible: make([]time.Duration, trials),
		read:    make([]time.Duration, trials),
		write:   make([]time.Duration, trials),
	}
	replicas := make([]replica, n)
	acks := make([]time.Duration, n)
	for trial := range trials {
		for i := range replicas {
			writeArrives := m.W(rng)
			acks[i] = writeArrives + m.A(rng)
			readArrives := m.R(rng)
			replicas[i] = replica{freshAfter: writeArrives - readArrives, readLatency: readArrives + m.S(rng)}
		}
		slices.Sort(acks)
		slices.SortFunc(replicas, func(a, b replica) int { return cmp.Compare(a.readLatency, b.readLatency) })

		// The read sees the write if any of the r fastest replicas has it.
		first := replicas[0].freshAfter
		for _, x := range replicas[1:r] {
			first = min(first, x.freshAfter)
		}
		p.write[trial] = acks[w-1]
		p.read[trial] = replicas[r-1].readLatency
		p.visible[trial] = max(first-acks[w-1], 0)
	}
	slices.Sort(p.visible)
	slices.Sort(p.read)
	slices.Sort(p.write)
	return p, nil
}

// replica holds one replica's sampled timings in a trial.
type replica struct {
	freshAfter  time.Duration // earliest read start, relative to the write's start, that sees the write here
	readLatency time.Duration // round-trip time of the read
}

// Fresh returns the probability that a read sees a write if the read begins t after the
// write has completed. A write completes when its w-th acknowledgment arrives.
func (p *Prediction) Fresh(t time.Duration) float64 {
	if p == nil || len(p.visible) == 0 || t < 0 {
		return 0
	}
	fresh, _ := slices.BinarySearchFunc(p.visible, t, func(v, t time.Duration) int {
		if v <= t {
			return -1
		}
		return 1
	})
	return float64(fresh) / float64(len(p.visible))
}

// Visible returns how long after a write completes a read must start to see it with probability
// prob, 0 ≤ prob ≤ 1.
func (p *Prediction) Visible(prob float64) time.Duration {
	if p == nil {
		return 0
	}
	return quantile(p.visible, prob)
}

// ReadLatency returns the q-quantile of read latency, 0 ≤ q ≤ 1.
func (p *Prediction) ReadLatency(q float64) time.Duration {
	if p == nil {
		return 0
	}
	return quantile(p.read, q)
}

// WriteLatency returns the q-quantile of write latency, 0 ≤ q ≤ 1.
func (p *Prediction) WriteLatency(q float64) time.Duration {
	if p == nil {
		return 0
	}
	return quantile(p.write, q)
}

// quantile returns the q-quantile of sorted, or 0 if sorted is empty or q is outside [0, 1].
func quantile(sorted []time.Duration, q float64) time.Duration {
	if len(sorted) == 0 || !(q >= 0 && q <= 1) {
		return 0
	}
	return sorted[max(int(math.Ceil(q*float64(len(sorted))))-1, 0)]
}
