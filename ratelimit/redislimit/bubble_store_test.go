package redislimit_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
)

// fault is a way in which a bubbleStore misbehaves.
type fault int

const (
	healthy fault = iota
	unreachable
	refusingWrites // as when Redis is out of memory
)

// refuseWritesPrelude makes a script's SET commands fail.
const refuseWritesPrelude = `local store = redis.call
local redis = {call = function(command, ...)
  assert(command ~= 'SET', 'OOM')
  return store(command, ...)
end}
`

// bubbleStore runs the scripts on the shared server with a synctest bubble's clock. Unlike with a
// manualClockStore alone, leases, cached rejections and the fallback then follow the same clock.
type bubbleStore struct {
	manualClockStore
	fault   fault
	delay   time.Duration // time that a script takes to reach Redis
	outside func(func())  // runs a function outside the bubble, where it can use the network
}

// inBubble calls f in a synctest bubble that starts at midnight UTC.
func inBubble(t *testing.T, f func(*testing.T, *bubbleStore)) {
	work := make(chan func())
	done := make(chan struct{})
	defer close(work)
	go func() {
		for job := range work {
			job()
			done <- struct{}{}
		}
	}()
	s := &bubbleStore{manualClockStore: newManualClockStore(t, nil)}
	s.outside = func(job func()) { // time stands still, because the channels are not the bubble's
		work <- job
		<-done
	}
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC))) // bucket.lua needs 16-digit times
		f(t, s)
	})
}

func (s *bubbleStore) Eval(_ context.Context, script string, keys []string, args ...any) (cmd *redis.Cmd) {
	switch s.fault {
	case unreachable:
		return redis.NewCmdResult(nil, errDown)
	case refusingWrites:
		script = refuseWritesPrelude + script
	}
	time.Sleep(s.delay)
	store := s.manualClockStore
	store.now = new(time.Now())
	s.outside(func() { cmd = store.Eval(ctx, script, keys, args...) })
	return cmd
}
