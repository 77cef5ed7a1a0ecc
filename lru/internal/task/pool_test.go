package task_test

import (
	"testing"

	"github.com/distkit/distkit/lru/internal/task"
	"github.com/stretchr/testify/assert"
)

func TestRetriesGetHalfOfThePool(t *testing.T) {
	p := task.Pool{Workers: 2}
	retry := p.Begin(true)
	assert.False(t, p.HasRoomForRetry())
	assert.True(t, p.HasRoom())
	first := p.Begin(false)
	assert.False(t, p.HasRoom())

	p.Slow(&retry)
	assert.True(t, p.HasRoomForRetry())
	assert.Equal(t, 2, p.Len())
	p.End(&retry)
	p.End(&first)
	p.Slow(&first) // its timer has fired just before the end
	assert.Equal(t, task.Pool{Workers: 2}, p)
}

func TestSlowCallsAreLimited(t *testing.T) {
	p := task.Pool{Workers: 2}
	for p.HasRoom() {
		place := p.Begin(false)
		p.Slow(&place)
	}
	assert.Equal(t, task.MaxCalls, p.Len())
}
