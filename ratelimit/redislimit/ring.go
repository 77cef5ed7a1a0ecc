package redislimit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

// ring has the methods of a redis.Ring that tell where a key is.
type ring interface {
	Options() *redis.RingOptions
	GetShardClients() []*redis.Client
	GetShardClientForKey(key string) (*redis.Client, error)
}

// ringShards finds the shard that has the debt of a key, even while that shard is down. A Ring then
// sends the key to another shard, where it would get a fresh limit.
//
// A Ring tells the names of its shards, by which it hashes, only in its options. So ringShards knows
// the shards of the options that it has seen up, until SetAddrs removes them.
type ringShards struct {
	ring  ring
	known atomic.Pointer[knownShards]
	mu    sync.Mutex // held while known is replaced
}

// knownShards are the shards that have been seen up. A value never changes.
type knownShards struct {
	clients map[string]*redis.Client // by name
	hash    redis.ConsistentHash
}

// newRingShards returns nil if c is no Ring.
func newRingShards(c redis.Scripter) *ringShards {
	r, ok := c.(ring)
	if !ok {
		return nil
	}
	s := &ringShards{ring: r}
	s.known.Store(&knownShards{clients: map[string]*redis.Client{}})
	s.refresh(r.GetShardClients())
	return s
}

// find returns the address of the shard of a key.
func (s *ringShards) find(_ context.Context, key string) (string, error) {
	shard, _ := s.locate(key)
	return addressOf(shard, nil)
}

// check returns an error if the Ring would send a key elsewhere because its shard is down. A nil
// *ringShards finds no fault.
func (s *ringShards) check(key string) error {
	if s == nil {
		return nil
	}
	if shard, down := s.locate(key); down {
		return fmt.Errorf("shard %s of the ring is down", shard.Options().Addr)
	}
	return nil
}

// locate returns the shard that has the usage of a key, and whether that shard is down.
func (s *ringShards) locate(key string) (shard *redis.Client, down bool) {
	routed, _ := s.ring.GetShardClientForKey(key) // nil if all shards are down
	if home := s.known.Load().home(key); home == routed {
		return routed, false
	}
	up := s.ring.GetShardClients()
	if home := s.refresh(up).home(key); home != nil && !slices.Contains(up, home) {
		return home, true
	}
	return routed, false
}

// home returns the shard of a key among the known ones, or nil. Like the Ring, it hashes only the text
// between the first pair of braces, if there is any.
func (k *knownShards) home(key string) *redis.Client {
	if len(k.clients) == 0 {
		return nil
	}
	_, after, _ := strings.Cut(key, "{")
	if tag, _, closed := strings.Cut(after, "}"); closed && tag != "" {
		key = tag
	}
	return k.clients[k.hash.Get(key)]
}

// refresh adds the shards that are up to the known ones, and removes those that have left the Ring.
func (s *ringShards) refresh(up []*redis.Client) *knownShards {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.known.Load()
	options := s.ring.Options()
	clients := maps.Clone(known.clients)
	maps.DeleteFunc(clients, func(_ string, c *redis.Client) bool { return !slices.Contains(up, c) && isClosed(c) })
	for name, address := range options.Addrs {
		if i := slices.IndexFunc(up, func(c *redis.Client) bool { return c.Options().Addr == address }); i >= 0 {
			clients[name] = up[i]
		}
	}
	if !maps.Equal(clients, known.clients) {
		known = &knownShards{clients, options.NewConsistentHash(slices.Sorted(maps.Keys(clients)))}
		s.known.Store(known)
	}
	return known
}

// isClosed reports whether c is closed, as the client of a removed shard is. It sends nothing.
func isClosed(c *redis.Client) bool {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return errors.Is(c.Ping(ctx).Err(), redis.ErrClosed)
}
