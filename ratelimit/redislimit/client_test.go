package redislimit

import (
	"testing"
	"time"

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
