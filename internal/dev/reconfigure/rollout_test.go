package reconfigure

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// stepsPerPhase is the amount of traffic during each overlap, and between deploys.
const stepsPerPhase = 16

// A rollout is one run of a history, in a synctest bubble.
type rollout struct {
	t        *testing.T
	rng      *rand.Rand
	maxPause time.Duration // models raise it so that their state can expire between steps

	deployed history // the deploys so far
	oldest   int     // the index in deployed of the oldest running process
	running  []process

	mu sync.Mutex // guards failure, which error handlers can set
	outcome
}

// An outcome is the result of a rollout. Failures go here instead of to the testing.T, so that a
// failing history can be run again in simpler forms.
type outcome struct {
	failure   string // the first failed assertion
	rejection error  // a constructor's error, which ends the rollout
}

// run deploys each config of h in turn, with traffic.
func (s subject) run(t *testing.T, h history, seed int) outcome {
	return s.runSteps(t, h, seed, stepsPerPhase)
}

// validate returns the constructor's error for c, if any.
func (s subject) validate(t *testing.T, c config) error {
	return s.runSteps(t, history{c}, 0, 0).rejection
}

func (s subject) runSteps(t *testing.T, h history, seed, steps int) outcome {
	r := &rollout{rng: rand.New(rand.NewPCG(uint64(seed), 1)), maxPause: time.Second}
	synctest.Test(t, func(t *testing.T) {
		r.t = t
		defer r.finish()
		m := s.newModel(r)
		for _, c := range h {
			if !s.overlaps {
				r.stopAllBut(0)
			}
			if r.rejection = r.start(m, c); r.rejection != nil {
				return
			}
			if r.overlapping() {
				r.traffic(steps)
				r.stopAllBut(1)
			}
			r.traffic(steps)
		}
	})
	return r.outcome
}

func (r *rollout) start(m model, c config) error {
	r.deployed = append(r.deployed, c)
	p, err := m.start(c)
	if err == nil {
		r.running = append(r.running, p)
	}
	return err
}

// stopAllBut stops all but the newest n processes.
func (r *rollout) stopAllBut(n int) {
	for len(r.running) > n {
		r.running[0].stop()
		r.running = r.running[1:]
		r.oldest++
	}
}

// finish turns a panic into a failure, and stops the remaining processes. It must be deferred.
func (r *rollout) finish() {
	if p := recover(); p != nil {
		r.failf("panic: %v\n%s", p, debug.Stack())
	}
	r.stopAllBut(0)
}

// traffic runs steps on randomly chosen processes, with occasional pauses.
func (r *rollout) traffic(steps int) {
	for range steps {
		if r.rng.IntN(4) == 0 {
			r.pause()
		}
		pick(r.rng, r.running...).step()
		synctest.Wait()
	}
}

// pause sleeps for 10 ms to maxPause, and returns the duration. All orders of magnitude are equally likely.
func (r *rollout) pause() time.Duration {
	const shortest = float64(10 * time.Millisecond)
	d := time.Duration(shortest * math.Pow(float64(r.maxPause)/shortest, r.rng.Float64()))
	d = d.Round(time.Millisecond)
	time.Sleep(d)
	return d
}

// newest returns the index in deployed of the latest deploy.
func (r *rollout) newest() int { return len(r.deployed) - 1 }

func (r *rollout) overlapping() bool { return r.oldest < r.newest() }

// edited reports whether the latest deploy, which must not be the first, changed a setting.
func (r *rollout) edited(name string) bool {
	return r.deployed[r.newest()-1][name] != r.deployed[r.newest()][name]
}

// failf records a failure, unless there already is one.
func (r *rollout) failf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure == "" {
		r.failure = fmt.Sprintf("with deploys %d to %d running, %s", r.oldest, r.newest(), fmt.Sprintf(format, args...))
	}
}
