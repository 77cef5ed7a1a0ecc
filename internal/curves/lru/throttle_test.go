package lru

import (
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/curves"
)

// bytesPerCommand is the reply size that costs as much as a command. It is about ten stream entries.
const bytesPerCommand = 600

// throttle gives the simulated Redis a single thread, which runs commands in order of arrival.
type throttle struct {
	perCommand time.Duration

	mu        sync.Mutex
	busyUntil time.Time
}

// startThrottled is like start, but Redis takes the given time per command.
func (s *servers) startThrottled(t *testing.T, w *curves.World, perCommand time.Duration) {
	s.throttle = &throttle{perCommand: perCommand}
	s.start(t, w)
}

// occupy keeps the thread busy for d after its current work, and returns when that will end.
func (th *throttle) occupy(d time.Duration) time.Time {
	th.mu.Lock()
	defer th.mu.Unlock()
	if now := time.Now(); th.busyUntil.Before(now) {
		th.busyUntil = now
	}
	th.busyUntil = th.busyUntil.Add(d)
	return th.busyUntil
}

// run executes a command in its turn, and returns its reply. A nil throttle executes it immediately.
func (th *throttle) run(execute func() (reply []byte)) []byte {
	if th == nil {
		return execute()
	}
	time.Sleep(time.Until(th.occupy(th.perCommand)))
	reply := execute()
	th.occupy(th.perCommand * time.Duration(len(reply)) / bytesPerCommand)
	return reply
}
