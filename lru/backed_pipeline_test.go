package lru

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/lru/internal/tier"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// pipelinedStore is a tier.Pipeliner that loads all misses together, and then each unresolved one alone.
type pipelinedStore struct {
	Store[string, string]
	results     map[string]tier.Loaded
	preferFresh bool
	outcome     tier.Outcome // of the latest GetMany
}

func (*pipelinedStore) LoadWithTTL(context.Context, string) (string, time.Duration, error) {
	return "alone", time.Minute, nil
}

func (s *pipelinedStore) ResolveMisses(ctx context.Context, misses tier.Misses) {
	var all []int
	for i := range misses.Len() {
		all = append(all, i)
	}
	s.outcome = misses.Resolve(ctx, all, s.preferFresh, func(_ context.Context, indexes []int) (results []tier.Loaded) {
		for _, i := range indexes {
			results = append(results, s.results[misses.Key(i).(string)])
		}
		time.Sleep(time.Second)
		return results
	})
	for _, i := range s.outcome.Unresolved {
		misses.ResolveOne(ctx, i, false)
	}
}

func TestPipelinedLoads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errBadKey := errors.New("bad key")
		store := &pipelinedStore{results: map[string]tier.Loaded{
			"short":   {Value: "together", TTL: time.Minute},
			"long":    {Value: "together", TTL: time.Hour},
			"absent":  {Err: ErrNotFound},
			"retried": {Err: errors.New("timeout"), Retry: true},
			"bad":     {Err: errBadKey},
		}}
		c, err := NewBacked[string, string](10, store, Backing[string]{})
		require.NoError(t, err)
		defer c.Close(t.Context())

		got, err := c.GetMany(t.Context(), []string{"short", "long", "absent", "retried", "bad", "short"})
		assert.Equal(t, map[string]string{"short": "together", "long": "together", "retried": "alone"}, got)
		assert.ErrorIs(t, err, errBadKey)
		assert.EqualValues(t, 1, c.Stats().LoadErrors)
		for _, key := range []string{"short", "long"} {
			ttl, _ := c.TTL(key)
			assert.Equal(t, store.results[key].TTL-time.Second, ttl, key)
		}
	})
}

func TestPipelinedRetryWithStaleValues(t *testing.T) {
	for preferFresh, want := range map[bool]string{false: "stale", true: "alone"} {
		synctest.Test(t, func(t *testing.T) {
			stale, retry := tier.Loaded{Value: "stale", TTL: time.Minute}, tier.Loaded{Err: errors.New("timeout"), Retry: true}
			store := &pipelinedStore{results: map[string]tier.Loaded{"a": stale, "b": stale}, preferFresh: preferFresh}
			c, err := NewBacked[string, string](10, store, Backing[string]{StaleIfError: time.Hour, StaleAfter: time.Minute, OnError: func(string, error) {}})
			require.NoError(t, err)
			defer c.Close(t.Context())
			keys := []string{"a", "b"}
			_, err = c.GetMany(t.Context(), keys)
			require.NoError(t, err)

			c.ExpireAll()
			store.results = map[string]tier.Loaded{"a": retry, "b": retry}
			got, err := c.GetMany(t.Context(), keys)
			require.NoError(t, err)
			assert.Equal(t, map[string]string{"a": want, "b": want}, got)
			assert.True(t, store.outcome.HasStale)
			assert.Equal(t, !preferFresh, store.outcome.Slow)
		})
	}
}
