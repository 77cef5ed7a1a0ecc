package redislru

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// hub is what all caches of one client share, so that their connections and round trips do not grow
// with their number: the blocking reads of subscription.go and the pipelines of batch.go. It only
// carries commands and answers. Each cache applies them on its own goroutines, so a slow callback of
// one cache delays no other.
type hub struct {
	client   redis.UniversalClient
	plain    *redis.Client        // the client if it is a Client or a FailoverClient, and otherwise nil
	cluster  *redis.ClusterClient // the client if it is a ClusterClient, and otherwise nil
	poolSize int                  // how many connections the client has for each server
	started  time.Time            // the origin of the ticks

	// sharded is true if the keys of one command must share a slot. A plain client may be connected to
	// a cluster behind one address, so the first CROSSSLOT error sets it too. It is never cleared.
	sharded atomic.Bool

	users int // the number of caches and readers; hubs.mu guards it

	mu            sync.Mutex
	subscriptions []*subscription   // in the order of New
	readers       int               // the number of goroutines in read
	batches       map[string]*batch // for each node, the batch that still accepts commands
}

// hubs has the hub of each client that is in use.
var hubs struct {
	mu       sync.Mutex
	byClient map[redis.UniversalClient]*hub
}

// newHub returns a hub that no other cache can find.
func newHub(client redis.UniversalClient) *hub {
	h := &hub{client: client, poolSize: math.MaxInt, started: time.Now(), batches: map[string]*batch{}}
	switch client := client.(type) {
	case *redis.Client:
		h.plain = client
		h.poolSize = client.Options().PoolSize
	case *redis.ClusterClient:
		h.cluster = client
		h.poolSize = client.Options().PoolSize
		h.sharded.Store(true)
	default: // the user's wrapper, which may hide any client
		h.sharded.Store(true)
	}
	return h
}

// acquireHub returns the hub of a client. The caller must release it.
func acquireHub(client redis.UniversalClient) *hub {
	if !reflect.ValueOf(client).Comparable() {
		return newHub(client)
	}

	hubs.mu.Lock()
	defer hubs.mu.Unlock()
	h := hubs.byClient[client]
	if h == nil {
		h = newHub(client)
		if hubs.byClient == nil {
			hubs.byClient = map[redis.UniversalClient]*hub{}
		}
		hubs.byClient[client] = h
	}
	h.users++
	return h
}

// retain adds a user to a hub that has one.
func (h *hub) retain() {
	hubs.mu.Lock()
	defer hubs.mu.Unlock()
	h.users++
}

// release removes a user. After the last one, nothing here keeps the client alive.
func (h *hub) release() {
	hubs.mu.Lock()
	defer hubs.mu.Unlock()
	h.users--
	if h.users == 0 && reflect.ValueOf(h.client).Comparable() {
		delete(hubs.byClient, h.client)
	}
}

// untilTick returns the time until the next multiple of interval. Caches that wait for it wake
// together, so that their commands share a pipeline.
func (h *hub) untilTick(interval time.Duration) time.Duration {
	return interval - time.Since(h.started)%interval
}

// crossesSlots reports whether Redis has refused a command because its keys are in several slots, and
// remembers that.
func (h *hub) crossesSlots(err error) bool {
	if err == nil || !strings.Contains(err.Error(), "CROSSSLOT") {
		return false
	}
	h.sharded.Store(true)
	return true
}

// call runs f, and waits for it up to the timeout. By default go-redis ignores the context while it
// reads, and its WithTimeout drops the hooks of the client. So f has a goroutine of its own, and may
// go on after call has returned an error. The caller reads what f writes only if the error is nil.
func (h *hub) call(ctx context.Context, timeout time.Duration, f func(context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()

	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err == nil {
		return nil
	}

	// A ClusterClient learns of a failover from redirections, which a dead master does not send.
	if h.cluster != nil && !errors.Is(err, context.Canceled) {
		h.cluster.ReloadState(ctx) // it returns at once
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
}
