package reconfigure

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
)

var (
	scaleFlag = flag.Int("scale", 0, "multiply each test's number of seeds by this factor (default 0.1, or 2 with DISTKIT_LONG_TESTS=1)")
	seedFlag  = flag.Int("seed", -1, "run only this seed")
)

// A subject is a group of types that can replace each other in a deploy.
type subject struct {
	settings []setting
	seeds    int  // the number of histories with -scale 1
	overlaps bool // whether a process starts before its predecessor stops
	newModel func(*rollout) model
}

// A model holds what outlives a process: the stored state, and the test's expectations of it.
type model interface {
	// start starts the newest deploy's process. It returns an error if the constructor rejects c.
	start(c config) (process, error)
}

// A process is a running deploy.
type process interface {
	step() // makes some random calls, and checks their results
	stop()
}

func (s subject) test(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	t.Parallel()
	if *seedFlag >= 0 {
		s.testSeed(t, *seedFlag)
		return
	}
	seeds := cmp.Or(*scaleFlag*s.seeds, testkit.Size(t, (s.seeds+9)/10, 2*s.seeds))
	for seed := range testkit.Seeds(t, seeds) {
		s.testSeed(t, seed)
	}
}

func (s subject) testSeed(t *testing.T, seed int) {
	h := s.draw(t, seed)
	if failure := s.run(t, h, seed).failure; failure != "" {
		h, failure = s.shrink(t, h, seed, failure)
		t.Fatalf("%s\n%s", failure, h.format(s.settings))
	}
}

// draw returns a random history of configs that the constructors accept.
func (s subject) draw(t *testing.T, seed int) (h history) {
	rng := rand.New(rand.NewPCG(uint64(seed), 0))
	for attempt := 1; len(h) < deploysPerHistory; attempt++ {
		c := h.drawNext(rng, s.settings)
		if err := s.validate(t, c); err == nil {
			h = append(h, c)
		} else if attempt > 1000 {
			t.Fatalf("the constructors reject almost every config: %v", err)
		}
	}
	return h
}

// shrink simplifies a failing history for as long as it still fails.
func (s subject) shrink(t *testing.T, h history, seed int, failure string) (history, string) {
	for _, simpler := range h.simplifications(s.settings) {
		if result := s.run(t, simpler, seed); result.failure != "" && result.rejection == nil {
			return s.shrink(t, simpler, seed, result.failure)
		}
	}
	return h, failure
}
