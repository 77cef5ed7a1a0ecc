package redislru

import (
	"context"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSettingsThatLoseInvalidations(t *testing.T) {
	t.Parallel()
	client, sliding := startRedis(t).client(), WithLocal(lru.WithSliding())
	_, err := New(client, cacheName, 1, newTable(), sliding)
	assert.ErrorContains(t, err, "lru.WithSliding is not supported")
	_, err = NewGrouped(client, cacheName, 1, func(context.Context, string, query) (string, error) { return "", nil }, sliding)
	assert.ErrorContains(t, err, "lru.WithSliding is not supported")
	_, err = New(new(redis.MultiDBClient), cacheName, 1, newTable())
	assert.ErrorContains(t, err, "client is a MultiDBClient")
}

func TestDefaultTTLCapsTTLFunc(t *testing.T) {
	t.Parallel()
	c := open(t, startRedis(t).client(), newTable("k"), WithLocal(lru.WithTTLFunc(func(_, _ string) time.Duration { return 24 * time.Hour })))
	get(t, c, "k")
	left, ok := c.local.TTL("k")
	require.True(t, ok)
	assert.LessOrEqual(t, left, 5*time.Minute)
}

// A deploy removes WithNegativeTTL, because rows are now created without an invalidation.
func TestNegativeL2EntryWithoutNegativeTTL(t *testing.T) {
	t.Parallel()
	client, db := startRedis(t).client(), newTable()
	_, err := open(t, client, db, withL2, WithNegativeTTL(time.Hour)).Get(t.Context(), "k")
	require.ErrorIs(t, err, lru.ErrNotFound)
	waitForL2(t, client, "k")

	db.rows.Store("k", "new")
	assert.Equal(t, "new", get(t, open(t, client, db, withL2), "k"))
}
