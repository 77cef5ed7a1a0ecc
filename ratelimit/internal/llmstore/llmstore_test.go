package llmstore

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestLatest(t *testing.T) {
	var l Latest
	assert.Zero(t, l.Load())
	assert.True(t, l.Raise(time.Unix(2, 0)))
	assert.False(t, l.Raise(time.Unix(2, 0)))
	assert.False(t, l.Raise(time.Unix(1, 0)))
	assert.Equal(t, time.Unix(2, 0), l.Load())
}

func TestLatestLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Latest
		assert.Zero(t, l.Left())
		l.Raise(time.Now().Add(time.Minute))
		time.Sleep(time.Second)
		assert.Equal(t, 59*time.Second, l.Left())
	})
}
