package lru

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/stretchr/testify/require"
)

// relay forwards commands from clients in virtual time to a real Redis server. A synctest bubble's
// clock does not advance while a goroutine is blocked on a socket, so Redis appears to reply
// instantly even on a busy machine.
type relay struct {
	mu      sync.Mutex
	redis   net.Conn
	replies *bufio.Reader

	throttle *throttle // nil for unlimited capacity
}

// startRelay starts redis-server on loopback. It skips the test if redis-server is not installed.
func startRelay(t *testing.T) *relay {
	conn, err := net.Dial("tcp", exectest.StartRedis(t).Addr)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return &relay{redis: conn, replies: bufio.NewReader(conn)}
}

// listen serves an address on the simulated network. Commands get no reply while hangs returns
// true.
func (r *relay) listen(t *testing.T, w *curves.World, address string, hangs func() bool) {
	listener, err := w.Network.Listen(address)
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go r.serve(w, conn, hangs)
		}
	}()
}

func (r *relay) serve(w *curves.World, conn net.Conn, hangs func() bool) {
	defer conn.Close()
	if r.throttle != nil {
		conn = throttledConn{conn, r.throttle, w}
	}
	commands := bufio.NewReaderSize(conn, 16<<10) // as much as Redis reads at a time
	upstream := r
	for {
		command, err := readValue(commands, io.Discard)
		if err != nil {
			return
		}
		if hangs() {
			_, _ = io.Copy(io.Discard, commands) // until the client disconnects
			return
		}
		if command[0] == "watch" && upstream == r { // a transaction cannot share its connection
			own, err := net.Dial("tcp", r.redis.RemoteAddr().String())
			if err != nil {
				return
			}
			defer own.Close()
			upstream = &relay{redis: own, replies: bufio.NewReader(own)}
		}
		end := w.Begin()
		reply := upstream.execute(command)
		end()
		_, _ = conn.Write(reply) // a write error surfaces on the next read
	}
}

// execute runs a command and returns its reply. It emulates a blocking XREAD by polling, because
// Redis would block in real time.
func (r *relay) execute(command []string) []byte {
	at := slices.Index(command, "block")
	if command[0] != "xread" || at < 0 {
		return r.do(command...)
	}
	millis, _ := strconv.Atoi(command[at+1])
	end := time.Now().Add(time.Duration(millis) * ms)
	command = slices.Delete(command, at, at+2)
	for {
		reply := r.do(command...)
		if string(reply) != "*-1\r\n" || time.Now().After(end) {
			return reply
		}
		time.Sleep(5 * ms)
	}
}

func (r *relay) do(command ...string) []byte {
	request := fmt.Appendf(nil, "*%d\r\n", len(command))
	for _, word := range command {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(word), word)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	var reply bytes.Buffer
	_, err := r.redis.Write(request)
	if err == nil {
		_, err = readValue(r.replies, &reply)
	}
	if err != nil {
		return fmt.Appendf(nil, "-ERR %v\r\n", err)
	}
	return reply.Bytes()
}

// readValue copies one RESP2 value to raw and returns the bulk strings that it contains.
func readValue(from *bufio.Reader, raw io.Writer) (words []string, err error) {
	for missing := 1; missing > 0; missing-- {
		line, err := from.ReadString('\n')
		if err != nil {
			return nil, err
		}
		_, _ = io.WriteString(raw, line) // in-memory writes cannot fail

		n, _ := strconv.Atoi(strings.TrimSpace(line[1:]))
		switch {
		case line[0] == '*':
			missing += max(n, 0)
		case line[0] == '$' && n >= 0:
			data := make([]byte, n+len("\r\n"))
			if _, err := io.ReadFull(io.TeeReader(from, raw), data); err != nil {
				return nil, err
			}
			words = append(words, string(data[:n]))
		}
	}
	return words, nil
}
