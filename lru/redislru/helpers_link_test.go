package redislru

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/redis/go-redis/v9"
)

// fakeLink is a client hook that answers a Shared's reads in virtual time, as a server behind a network link
// would. All other commands fail. Like go-redis, it ignores the context once a pipeline has been sent.
type fakeLink struct {
	latency time.Duration // the round-trip time
	bitRate int           // per second, or 0 for no limit
	packet  int           // pipelines take turns on the link, with up to this many bytes each

	values  sync.Map // the Redis strings, by Redis key
	hung    atomic.Bool
	trips   atomic.Int64
	wire    chan struct{}
	stopped chan struct{}
}

// newFakeLink must be called in a synctest bubble.
func newFakeLink(latency time.Duration, bitRate int) *fakeLink {
	return &fakeLink{latency: latency, bitRate: bitRate, packet: 1500, wire: make(chan struct{}, 1), stopped: make(chan struct{})}
}

const (
	megabit      = 1_000_000
	linkTimeout  = 250 * time.Millisecond
	replyFraming = 20 // bytes per key, including the TTL
)

// open returns a Shared that reads through l.
func (l *fakeLink) open(t *testing.T, opts ...Option) *Shared[string, string] {
	client := newClient(t, "127.0.0.1:1") // never dialed
	client.AddHook(l)
	opts = append([]Option{WithTimeout(linkTimeout), WithErrorHandler(func(error) {}), WithLocal(lru.WithStats())}, opts...)
	c := openStrings(t, client, opts...)
	t.Cleanup(func() { close(l.stopped) })
	return c
}

// storedText returns the Redis string for a value that needs no escaping.
func storedText(value string) string { return sharedVersion + `"` + value + `"` }

// fill stores n values of the given size, and returns their keys.
func (l *fakeLink) fill(prefix string, n, size int) (keys []string) {
	stored := storedText(strings.Repeat("x", size))
	for i := range n {
		keys = append(keys, prefix+strconv.Itoa(i))
		l.values.Store(sharedPrefix+keys[i], stored)
	}
	return keys
}

var errNotSimulated = errors.New("the command is not simulated")

func (*fakeLink) DialHook(redis.DialHook) redis.DialHook {
	return func(context.Context, string, string) (net.Conn, error) { return nil, errNotSimulated }
}

func (*fakeLink) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(context.Context, redis.Cmder) error { return errNotSimulated }
}

func (l *fakeLink) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(_ context.Context, cmds []redis.Cmder) error {
		if l.hung.Load() && cmds[len(cmds)-1].Name() == "pttl" {
			<-l.stopped
			return errNotSimulated
		}
		if cmds[0].Name() != "del" { // see transport.ExecOnMaster
			return errNotSimulated
		}
		l.trips.Add(1)
		bytes := 0
		for _, cmd := range cmds {
			switch cmd := cmd.(type) {
			case *redis.StringCmd:
				if stored, ok := l.values.Load(cmd.Args()[1]); ok {
					cmd.SetVal(stored.(string))
				} else {
					cmd.SetErr(redis.Nil)
				}
				bytes += replyFraming + len(cmd.Val())
			case *redis.DurationCmd:
				cmd.SetVal(time.Hour)
			}
		}
		l.sleep(l.latency)
		for ; l.bitRate > 0 && bytes > 0; bytes -= l.packet {
			l.wire <- struct{}{}
			l.sleep(time.Duration(8*min(bytes, l.packet)) * time.Second / time.Duration(l.bitRate))
			<-l.wire
		}
		return nil
	}
}

func (l *fakeLink) sleep(d time.Duration) { sleep(context.Background(), d, l.stopped) }
