package main

import (
	"context"
	"sync"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/ring"
)

type handWritten struct {
	mu     sync.Mutex
	values map[string][]byte
	keys   map[uint64]string
	tree   *merkle.Tree
}

func openStore(*ring.Live) store {
	return &handWritten{values: map[string][]byte{}, keys: map[uint64]string{}, tree: must(merkle.NewTree())}
}

func (s *handWritten) Get(_ context.Context, key string) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.values[key], nil
}

func (s *handWritten) Put(_ context.Context, key string, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values[key] = greater(s.values[key], value)
	s.keys[distkit.HashString(key)] = key
	s.tree.PutString(key, s.values[key])
	return nil
}

func (s *handWritten) Snapshot() *merkle.Tree {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tree.Snapshot()
}

func (s *handWritten) Key(_ context.Context, position uint64) (string, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key, ok := s.keys[position]
	return key, ok, nil
}
