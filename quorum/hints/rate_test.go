package hints_test

import (
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// stallingStore delays hint 50, which affects a replay as a late timer does.
type stallingStore struct {
	*hints.Memory
	delay time.Duration
}

func (s stallingStore) Pending(owner string) iter.Seq[hints.Hint] {
	return func(yield func(hints.Hint) bool) {
		for h := range s.Memory.Pending(owner) {
			if h.Key == "50" {
				time.Sleep(s.delay)
			}
			if !yield(h) {
				return
			}
		}
	}
}

func TestRateAfterLateness(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ interval, late, lost time.Duration }{
		{interval: ms / 5, late: ms, lost: 0},
		{interval: ms / 5, late: 100 * ms, lost: 98 * ms},
		{interval: 2 * ms, late: 100 * ms, lost: 98 * ms},
		{interval: 10 * ms, late: 100 * ms, lost: 90 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			store := stallingStore{memoryWithHints(t, 101), c.interval + c.late}
			var r receiver
			start := time.Now()
			require.NoError(t, hints.Replay(t.Context(), store, "a", r.send, hints.WithRate(float64(time.Second/c.interval))))
			assert.Equal(t, 100*c.interval+c.lost, time.Since(start), "%+v", c)
		})
	}
}
