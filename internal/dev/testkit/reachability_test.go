package testkit_test

import (
	"runtime"
	"sync"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
)

func TestReachableWaitsForRunnableGoroutine(t *testing.T) {
	testkit.BusyTimers(t)
	var values testkit.Values
	value := values.New()
	go func() {
		for range 10_000 {
			runtime.Gosched()
		}
		runtime.KeepAlive(value)
	}()
	assert.Zero(t, values.Reachable())
}

func TestReachableFromBlockedGoroutine(t *testing.T) {
	testkit.BusyTimers(t)
	var values testkit.Values
	value := values.New()
	var blocked sync.WaitGroup
	t.Cleanup(blocked.Wait)
	blocked.Go(func() {
		<-t.Context().Done()
		runtime.KeepAlive(value)
	})
	assert.Equal(t, 1, values.Reachable())
}
