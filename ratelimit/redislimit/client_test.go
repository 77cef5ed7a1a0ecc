package redislimit

import (
	"errors"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/distkit/distkit/ratelimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
)

// A round trip may run on the caller's goroutine only if the client aborts every command at its
// deadline.
func TestHonorsDeadlines(t *testing.T) {
	for _, enabled := range []bool{true, false} {
		for _, c := range []redis.Scripter{
			redis.NewClient(&redis.Options{ContextTimeoutEnabled: enabled}), redis.NewRing(&redis.RingOptions{ContextTimeoutEnabled: enabled}),
			redis.NewClusterClient(&redis.ClusterOptions{ContextTimeoutEnabled: enabled}),
		} {
			assert.Equal(t, enabled, honorsDeadlines(c), "%T", c)
		}
	}
	assert.False(t, honorsDeadlines(redis.NewClusterClient(&redis.ClusterOptions{ContextTimeoutEnabled: true, RouteByLatency: true})))
	assert.False(t, honorsDeadlines(cannedStore{}))
}

// A timeout of -2 disables socket deadlines, whereas -1 leaves the context's deadline in effect.
func TestHonorsDeadlinesWithNegativeTimeouts(t *testing.T) {
	timeouts := []time.Duration{-2, -1, 0, time.Second}
	for _, read := range timeouts {
		for _, write := range timeouts {
			o := redis.UniversalOptions{ContextTimeoutEnabled: true, ReadTimeout: read, WriteTimeout: write}
			for kind, c := range map[string]redis.UniversalClient{
				"standalone": redis.NewClient(o.Simple()),
				"failover":   redis.NewFailoverClient(o.Failover()),
				"cluster":    redis.NewClusterClient(&redis.ClusterOptions{ContextTimeoutEnabled: true, ReadTimeout: read, WriteTimeout: write}),
				"ring":       redis.NewRing(&redis.RingOptions{ContextTimeoutEnabled: true, ReadTimeout: read, WriteTimeout: write}),
			} {
				assert.Equal(t, read != -2 && write != -2, honorsDeadlines(c), "%s, ReadTimeout %d, WriteTimeout %d", kind, read, write)
				assert.NoError(t, c.Close())
			}
		}
	}
}

func TestWrappedClientThatRetries(t *testing.T) {
	type client struct{ *redis.Client }
	type ring struct{ *redis.Ring }
	for maxRetries, rejected := range map[int]bool{0: true, 2: true, -1: false} {
		c, r := redis.NewClient(&redis.Options{MaxRetries: maxRetries}), redis.NewRing(&redis.RingOptions{MaxRetries: maxRetries})
		assert.NoError(t, errors.Join(checkClient(c), checkClient(r)))
		for _, wrapper := range []redis.Scripter{client{c}, ring{r}} {
			if err := checkClient(wrapper); rejected {
				assert.ErrorContains(t, err, "set MaxRetries to -1", "%T, %d", wrapper, maxRetries)
			} else {
				assert.NoError(t, err, "%T", wrapper)
			}
		}
		assert.NoError(t, errors.Join(c.Close(), r.Close()))
	}
}

// The limiter must not read the program's map, which the program may change for SetAddrs.
func TestRingAddressesAreCopied(t *testing.T) {
	addrs := map[string]string{"a": miniredis.RunT(t).Addr()}
	r := redis.NewRing(&redis.RingOptions{Addrs: addrs})
	defer r.Close()
	shards := newRingShards(r)
	addrs["b"] = addrs["a"]
	assert.NotContains(t, shards.addrs, "b")
}

// A cluster client sends a key whose slot has no node to a random node, which is healthy.
func TestUnservedSlotKeepsBreakerClosed(t *testing.T) {
	l, m := newMemoryLimiter(t, ratelimit.PerHour(5))
	m.keyErr = func(key string) error {
		if key == "ratelimit:lost" {
			return errors.New("CLUSTERDOWN Hash slot not served")
		}
		return nil
	}
	for range 10 {
		_, err := l.Decide(ctx, "lost", 1)
		assert.ErrorIs(t, err, ErrUnavailable)
	}
	_, err := l.Decide(ctx, "served", 1)
	assert.NoError(t, err)
}
