package memnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// conn is one end of a connection. Its buffers are unbounded, so writes never block.
type conn struct {
	peer          *conn
	local, remote net.Addr
	delay         time.Duration // one-way latency to the peer
	vanished      *atomic.Bool  // set by Network.Vanish; drops writes in both directions
	onClose       func()        // nil on the server side

	mu         sync.Mutex
	changed    sync.Cond // signaled to wake a blocked Read
	incoming   []segment // unread and in-flight data, in arrival order
	closed     bool
	peerClosed bool // Read has returned io.EOF, so writes fail
	deadline   time.Time
	timer      *time.Timer // wakes Read at the deadline
}

// segment holds the data from one Write. Nil data marks the end of the stream.
type segment struct {
	data    []byte
	arrival time.Time
}

func newPair(from, to net.Addr, delay time.Duration, vanished *atomic.Bool) (client, server *conn) {
	client = &conn{local: from, remote: to, delay: delay, vanished: vanished}
	server = &conn{local: to, remote: from, delay: delay, vanished: vanished, peer: client}
	client.peer = server
	client.changed.L = &client.mu
	server.changed.L = &server.mu
	return client, server
}

func (c *conn) Read(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		now := time.Now()
		switch {
		case c.closed:
			return 0, opError("read", net.ErrClosed)
		case !c.deadline.IsZero() && !now.Before(c.deadline):
			return 0, opError("read", os.ErrDeadlineExceeded)
		case len(c.incoming) == 0 || now.Before(c.incoming[0].arrival):
			c.changed.Wait()
		default:
			return c.readSegment(b)
		}
	}
}

// readSegment reads from the first incoming segment, which must have arrived. c.mu must be held.
func (c *conn) readSegment(b []byte) (int, error) {
	first := &c.incoming[0]
	if first.data == nil {
		c.peerClosed = true
		return 0, io.EOF
	}
	n := copy(b, first.data)
	first.data = first.data[n:]
	if len(first.data) == 0 {
		c.incoming = c.incoming[1:]
	}
	return n, nil
}

func (c *conn) Write(b []byte) (int, error) {
	c.mu.Lock()
	closed, reset := c.closed, c.peerClosed
	c.mu.Unlock()
	switch {
	case closed:
		return 0, opError("write", net.ErrClosed)
	case reset:
		return 0, opError("write", syscall.EPIPE)
	case len(b) > 0:
		c.send(bytes.Clone(b))
	}
	return len(b), nil
}

func (c *conn) send(data []byte) {
	if c.vanished.Load() {
		return
	}
	c.peer.mu.Lock()
	defer c.peer.mu.Unlock()
	c.peer.incoming = append(c.peer.incoming, segment{data, time.Now().Add(c.delay)})
	if c.delay == 0 {
		c.peer.changed.Broadcast()
	} else {
		time.AfterFunc(c.delay, c.peer.wake)
	}
}

// wake wakes any blocked Read. It takes the lock so that the wakeup cannot be lost between Read's
// checks and its call to Wait.
func (c *conn) wake() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changed.Broadcast()
}

func (c *conn) Close() error {
	c.mu.Lock()
	alreadyClosed := c.closed
	c.closed = true
	c.changed.Broadcast()
	c.mu.Unlock()
	if alreadyClosed {
		return opError("close", net.ErrClosed)
	}
	c.send(nil)
	if c.onClose != nil {
		c.onClose()
	}
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = t
	if c.timer != nil {
		c.timer.Stop()
	}
	if wait := time.Until(t); wait > 0 {
		c.timer = time.AfterFunc(wait, c.wake)
	} else if !t.IsZero() {
		c.changed.Broadcast()
	}
	return nil
}

func (c *conn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *conn) SetWriteDeadline(time.Time) error { return nil }
func (c *conn) LocalAddr() net.Addr              { return c.local }
func (c *conn) RemoteAddr() net.Addr             { return c.remote }
