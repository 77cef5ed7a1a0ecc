// Command replica keeps a shopping cart on three nodes in memory. One of them is down, while
// two clients write at the same time. It is a small step towards examples/dynamo.
//
// Look at the two writes: both succeed, neither is lost, and the next read returns both. A
// ring chooses the nodes of a key, a quorum decides how many answers are enough, and clocks
// show which values are in conflict.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/distkit/distkit/examples/internal/cli"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/ring"
	"github.com/distkit/distkit/vclock"
)

func main() {
	cli.Exit("replica", run(os.Args[1:], os.Stdin, os.Stdout))
}

// cart is the content of a key: all values that no later write has replaced.
type cart = vclock.Siblings[string]

// node keeps carts in memory. In production it would keep them on disk and run on another
// machine, but reads and writes would work in the same way.
type node struct {
	mu    sync.Mutex
	carts map[string]cart
	down  atomic.Bool
}

var errDown = errors.New("does not answer")

func (n *node) merge(key string, c cart) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down.Load() {
		return errDown
	}
	n.carts[key] = n.carts[key].Merge(c)
	return nil
}

func (n *node) get(key string) (cart, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down.Load() {
		return cart{}, errDown
	}
	return n.carts[key], nil
}

// store coordinates reads and writes. It could run in any client or on any node.
type store struct {
	ring   *ring.Ring
	quorum *quorum.Coordinator
	nodes  map[string]*node
}

// get merges the answers of two of the three nodes. If one of these two is out of date, it
// gets the merged cart.
func (s *store) get(ctx context.Context, key string) (cart, error) {
	result, err := quorum.Read(ctx, s.quorum, s.ring.AppendOwnersString(nil, key, 3), quorum.Op[cart]{
		Call:   func(_ context.Context, t quorum.Target) (cart, error) { return s.nodes[t.Node].get(key) },
		Merge:  cart.Merge,
		Same:   cart.Equal,
		Repair: func(_ context.Context, t quorum.Target, c cart) error { return s.nodes[t.Node].merge(key, c) },
	})
	return result.Value, err
}

// put writes a new value for a client. seen is the clock of the cart that the client has
// read, so that the new value replaces only what the client has seen. server is the name
// under which the clock counts this write.
func (s *store) put(ctx context.Context, key string, seen vclock.Clock, server, value string) (quorum.Receipt, error) {
	known, err := s.get(ctx, key)
	if err != nil {
		return quorum.Receipt{}, err
	}
	next, _ := known.Put(seen, server, value)
	return quorum.Write(ctx, s.quorum, s.ring.AppendOwnersString(nil, key, 3), quorum.WriteOp{
		Call: func(_ context.Context, t quorum.Target) error { return s.nodes[t.Node].merge(key, next) },
	})
}

func run(args []string, _ io.Reader, out io.Writer) error {
	if err := cli.NoArguments("replica", "Keeps a cart on three nodes while one is down and two clients write at once.", args); err != nil {
		return err
	}
	ctx := context.Background()
	r, err := ring.New(ring.Nodes("a", "b", "c"))
	if err != nil {
		return err
	}
	c, err := quorum.New(3, 2, 2, quorum.WithRepair(quorum.RepairBlocking))
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	s := &store{ring: r, quorum: c, nodes: map[string]*node{}}
	for _, name := range []string{"a", "b", "c"} {
		s.nodes[name] = &node{carts: map[string]cart{}}
	}
	const key = "cart:7"
	fmt.Fprintf(out, "%s is on %v; reads and writes of two of them meet: %v\n", key, r.AppendOwnersString(nil, key, 3), c.Strict())

	if _, err := s.put(ctx, key, vclock.Clock{}, "server-1", "milk"); err != nil {
		return err
	}
	read, err := s.get(ctx, key)
	if err != nil {
		return err
	}

	s.nodes["b"].down.Store(true)
	fmt.Fprintln(out, "b is down; two clients who have both read", text(read), "write:")
	for _, w := range []struct{ server, value string }{{"server-1", "milk, eggs"}, {"server-2", "milk, tea"}} {
		receipt, err := s.put(ctx, key, read.Context(), w.server, w.value)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "  %q through %s: ok, %d of 3 have it\n", w.value, w.server, len(receipt.Acked))
	}
	if read, err = s.get(ctx, key); err != nil {
		return err
	}
	fmt.Fprintln(out, "neither is lost:", text(read), "seen:", read.Context())
	if _, err := s.put(ctx, key, read.Context(), "server-1", "milk, eggs, tea"); err != nil {
		return err
	}

	s.nodes["b"].down.Store(false)
	// A read that a and c answer does not repair b. The second read is another chance.
	for range 2 {
		if read, err = s.get(ctx, key); err != nil {
			return err
		}
	}
	fmt.Fprintln(out, "merged by who saw both:", text(read))
	return nil
}

// text lists the values of a cart.
func text(c cart) string { return "[" + strings.Join(slices.Sorted(c.Values()), " | ") + "]" }
