package quorum_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/require"
)

// TestStories runs the scripts in testdata/stories on a ring with positions 0 to 255. The first
// node responds in 1 ms, the second in 2 ms, and so on.
func TestStories(t *testing.T) {
	testkit.Stories(t, "testdata/stories/*.txt", func(t *testing.T) func(testkit.Case) string {
		s := &story{down: map[string]bool{}, refuses: map[string]bool{}}
		return func(c testkit.Case) (out string) {
			synctest.Test(t, func(t *testing.T) {
				s.t = t
				out = s.run(c)
			})
			return out
		}
	})
}

// story holds the state of one script: the ring, and each node's data and hints.
type story struct {
	t             *testing.T
	ring          *ring.Ring
	names         []string
	mu            sync.Mutex
	data          map[string]map[string]int // indexed by node, then key; larger values are newer
	hints         map[string]*hints.Memory
	down, refuses map[string]bool // nodes marked down, and nodes that refuse connections
}

func (s *story) run(c testkit.Case) string {
	switch c.Cmd {
	case "ring":
		return s.build(c.Input)
	case "down", "refuse", "up":
		for _, node := range c.Args {
			s.down[node] = c.Cmd == "down"
			s.refuses[node] = c.Cmd == "refuse"
		}
		return s.state()
	case "put":
		return s.put(c)
	case "get":
		return s.get(c)
	case "copies":
		return s.copies(c.Args[0])
	case "handoff":
		return s.handoff(c.Args[0])
	}
	s.t.Fatalf("%s: unknown command %s", c.Pos, c.Cmd)
	return ""
}

// state formats the node list, showing node A as "(A)" if it is marked down and as "A!" if it
// refuses connections.
func (s *story) state() string {
	var out []string
	for _, node := range s.names {
		switch {
		case s.down[node]:
			node = "(" + node + ")"
		case s.refuses[node]:
			node += "!"
		}
		out = append(out, node)
	}
	return strings.Join(out, " ")
}

func (s *story) build(input string) string {
	tokens := map[string]uint64{}
	var nodes []ring.Node
	for line := range strings.Lines(input) {
		words := strings.Fields(line)
		token, err := strconv.ParseUint(words[1], 10, 8)
		require.NoError(s.t, err)
		tokens[words[0]] = token<<56 | 1<<56 - 1
		nodes = append(nodes, ring.Node{ID: words[0]})
		s.names = append(s.names, words[0])
	}
	var err error
	s.ring, err = ring.New(nodes, ring.WithTokens(func(dst []uint64, n ring.Node, _ int) []uint64 { return append(dst, tokens[n.ID]) }))
	require.NoError(s.t, err)
	s.data = map[string]map[string]int{}
	s.hints = map[string]*hints.Memory{}
	for _, node := range s.names {
		s.data[node] = map[string]int{}
		s.hints[node] = hints.NewMemory(1 << 20)
	}
	return s.state()
}

// prefs returns all nodes in ring order, starting at key, which is a ring position in decimal.
func (s *story) prefs(key string) []string {
	at, err := strconv.ParseUint(key, 10, 8)
	require.NoError(s.t, err)
	return s.ring.AppendOwnersHash(nil, at<<56, len(s.names))
}

// coordinator returns a coordinator with N = 3 that takes R, W, PR and PW from the command's
// arguments.
func (s *story) coordinator(c testkit.Case) *quorum.Coordinator {
	q, err := quorum.New(3, c.Int(s.t, "r", 2), c.Int(s.t, "w", 2),
		quorum.WithSloppy(c.Int(s.t, "fallbacks", 2)), quorum.WithPrimaries(c.Int(s.t, "pr", 0), c.Int(s.t, "pw", 0)),
		quorum.WithHealth(func(node string) bool { return !s.down[node] }))
	require.NoError(s.t, err)
	return q
}

var errRefused = errors.New("connection refused")

// reach simulates connecting to a node. It waits for the node's latency and returns an error if the
// node refuses connections.
func (s *story) reach(ctx context.Context, node string) error {
	select {
	case <-time.After(time.Duration(1+slices.Index(s.names, node)) * time.Millisecond):
	case <-ctx.Done():
		return ctx.Err()
	}
	if s.refuses[node] {
		return errRefused
	}
	return nil
}

// store implements the server side of a write. A write on behalf of another owner is stored as a
// hint, separately from the node's own data.
func (s *story) store(t quorum.Target, key string, value int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.Node != t.Owner {
		return s.hints[t.Node].Put(hints.Hint{Owner: t.Owner, Key: key, Value: []byte(strconv.Itoa(value))})
	}
	s.data[t.Node][key] = max(value, s.data[t.Node][key])
	return nil
}

// lookup implements the server side of a read. A read on behalf of another owner is served from the
// node's hints.
func (s *story) lookup(t quorum.Target, key string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.Node == t.Owner {
		return s.data[t.Node][key]
	}
	found := 0
	for h := range s.hints[t.Node].Pending(t.Owner) {
		if h.Key == key {
			v, err := strconv.Atoi(string(h.Value))
			require.NoError(s.t, err)
			found = max(found, v)
		}
	}
	return found
}

func (s *story) put(c testkit.Case) string {
	key := c.Args[0]
	value := c.Int(s.t, "value", 0)
	q := s.coordinator(c)
	var end quorum.Receipt
	_, err := quorum.Write(s.t.Context(), q, s.prefs(key), quorum.WriteOp{
		Call: func(ctx context.Context, t quorum.Target) error {
			if err := s.reach(ctx, t.Node); err != nil {
				return err
			}
			return s.store(t, key, value)
		},
		Done: func(r quorum.Receipt, _ error) { end = r },
	})
	require.NoError(s.t, q.Close(s.t.Context()))
	return s.formatResult(err) + s.formatNodes("on", end.Acked, end.Hinted)
}

func (s *story) get(c testkit.Case) string {
	key := c.Args[0]
	q := s.coordinator(c)
	res, err := quorum.Read(s.t.Context(), q, s.prefs(key), quorum.Op[int]{
		Call: func(ctx context.Context, t quorum.Target) (int, error) {
			if err := s.reach(ctx, t.Node); err != nil {
				return 0, err
			}
			return s.lookup(t, key), nil
		},
		Merge: func(a, b int) int { return max(a, b) },
	})
	require.NoError(s.t, q.Close(s.t.Context()))
	if err != nil {
		return s.formatResult(err)
	}
	var own []string
	var fallbacks []quorum.Target
	for _, reply := range res.Replies {
		if t := reply.Target; t.Node == t.Owner {
			own = append(own, t.Node)
		} else {
			fallbacks = append(fallbacks, t)
		}
	}
	return fmt.Sprintf("value %d%s", res.Value, s.formatNodes("from", own, fallbacks))
}

func (s *story) formatResult(err error) string {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, quorum.ErrUnavailable):
		return "unavailable"
	case errors.Is(err, quorum.ErrNoQuorum):
		return "no quorum"
	}
	return err.Error()
}

func (s *story) formatNodes(word string, own []string, fallbacks []quorum.Target) string {
	for _, t := range fallbacks {
		own = append(own, fmt.Sprintf("%s(hint: %s)", t.Node, t.Owner))
	}
	if len(own) == 0 {
		return ""
	}
	return ", " + word + " " + strings.Join(own, " ")
}

func (s *story) copies(key string) string {
	var out []string
	for _, node := range s.names {
		if v := s.data[node][key]; v > 0 {
			out = append(out, fmt.Sprintf("%s %d", node, v))
		}
		for _, owner := range s.hints[node].Owners() {
			if v := s.lookup(quorum.Target{Node: node, Owner: owner}, key); v > 0 {
				out = append(out, fmt.Sprintf("%s %d(hint: %s)", node, v, owner))
			}
		}
	}
	return strings.Join(out, ", ")
}

// handoff replays all hints stored on node to their owners.
func (s *story) handoff(node string) string {
	var out []string
	for _, owner := range s.hints[node].Owners() {
		var sent atomic.Int64 // sends run concurrently
		err := hints.Replay(s.t.Context(), s.hints[node], owner, func(ctx context.Context, h hints.Hint) error {
			if s.down[owner] {
				return errRefused
			}
			value, err := strconv.Atoi(string(h.Value))
			require.NoError(s.t, err)
			sent.Add(1)
			return s.store(quorum.Target{Node: owner, Owner: owner}, h.Key, value)
		})
		if err != nil {
			out = append(out, fmt.Sprintf("%s to %s: %v", node, owner, err))
			continue
		}
		out = append(out, fmt.Sprintf("%s to %s: %d sent and deleted", node, owner, sent.Load()))
	}
	return strings.Join(append(out, fmt.Sprintf("%s keeps %d", node, s.hints[node].Stats().Hints)), "\n")
}
