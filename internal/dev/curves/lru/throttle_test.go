package lru

import (
	"bytes"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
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

// throttledConn is a server's connection whose commands wait for the throttle.
type throttledConn struct {
	net.Conn
	throttle *throttle
	world    *curves.World
}

// Read gives all the commands that have arrived a single turn, as Redis does. It counts them by the
// asterisk that starts their first line.
func (c throttledConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	commands := bytes.Count(b[:n], []byte("\r\n*"))
	if bytes.HasPrefix(b[:n], []byte("*")) {
		commands++
	}
	if commands == 0 {
		return n, err
	}
	defer c.world.Queue()()
	time.Sleep(time.Until(c.throttle.occupy(time.Duration(commands) * c.throttle.perCommand)))
	return n, err
}

func (c throttledConn) Write(b []byte) (int, error) {
	c.throttle.occupy(time.Duration(len(b)) * c.throttle.perCommand / bytesPerCommand)
	return c.Conn.Write(b)
}
