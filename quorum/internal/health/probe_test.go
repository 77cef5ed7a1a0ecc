package health

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// lateContext is past its deadline, but its timer has not fired yet.
type lateContext struct{ context.Context }

func (lateContext) Deadline() (time.Time, bool) { return time.Now(), true }

func TestExpiredReadTakesNoProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Monitor{MinOverdueAfter: time.Millisecond}
		m.MarkOverdue("a", Now())
		time.Sleep(2 * probeEvery)

		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		for range 100 {
			assert.True(t, m.ShouldReadAvoid(canceled, "a"))
			assert.True(t, m.ShouldReadAvoid(lateContext{t.Context()}, "a"))
		}
		assert.False(t, m.ShouldReadAvoid(t.Context(), "a"), "the probe must still be due")
	})
}
