package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/distkit/distkit/quorum"
)

func main() {
	c, err := quorum.New(3, 2, 2)
	if err != nil {
		panic(err)
	}
	ctx, prefs, s := context.Background(), []string{"a", "b", "c"}, newStore()
	s.dead = "b"
	_, err = quorum.Write(ctx, c, prefs, quorum.WriteOp{Call: s.put(version{1, "hello"})})
	fmt.Println("write:", err)
	res, err := quorum.Read(ctx, c, prefs, quorum.Op[version]{Call: s.get, Merge: newer})
	fmt.Println("read:", res.Value.value, err)
	fmt.Println("a read sees the last completed write:", c.Strict())
}

// version is a value and its write timestamp.
type version struct {
	at    int
	value string
}

func newer(a, b version) version {
	if b.at > a.at {
		return b
	}
	return a
}

// store holds every node's data in memory.
type store struct {
	mu    sync.Mutex
	nodes map[string]version
	dead  string
}

func newStore() *store { return &store{nodes: make(map[string]version)} }

func (s *store) get(_ context.Context, t quorum.Target) (version, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.Node == s.dead {
		return version{}, errors.New("connection refused")
	}
	return s.nodes[t.Node], nil
}

func (s *store) put(v version) func(context.Context, quorum.Target) error {
	return func(_ context.Context, t quorum.Target) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if t.Node == s.dead {
			return errors.New("connection refused")
		}
		s.nodes[t.Node] = newer(s.nodes[t.Node], v)
		return nil
	}
}
