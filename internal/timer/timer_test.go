package timer_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/timer"
	"github.com/stretchr/testify/assert"
)

func TestStopReleasesFunction(t *testing.T) {
	testkit.BusyTimers(t)
	var values testkit.Values
	value := values.New()
	pending := timer.AfterFunc(time.Minute, func() { clear(value) })
	assert.Equal(t, 1, values.Reachable())
	assert.True(t, pending.Stop())
	assert.Zero(t, values.Reachable())
	assert.False(t, pending.Stop())
}

func TestStopAfterFiring(t *testing.T) {
	fired := make(chan struct{})
	expired := timer.AfterFunc(0, func() { close(fired) })
	<-fired
	assert.False(t, expired.Stop())
}
