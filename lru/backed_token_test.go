package lru_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests follow the advice on tokens in the comments of WithExpiry and StaleIfError.

const (
	tokenID       = 1
	tokenLifetime = 20 * time.Minute
	tokenTTLCap   = 5 * time.Minute
)

// tokenCache holds one token, whose value is its expiration time in Unix seconds.
type tokenCache struct {
	*lru.Backed[int, int]
	store *fakeStore
	down  atomic.Bool
}

func tokenExpiration(token int) time.Time { return time.Unix(int64(token), 0) }

func untilTokenExpires(_, token int) time.Duration { return time.Until(tokenExpiration(token)) }

func cappedTokenTTL(id, token int) time.Duration {
	return min(tokenTTLCap, untilTokenExpires(id, token))
}

// newTokenCache returns a cache that has just loaded a new token.
func newTokenCache(t *testing.T, staleIfError time.Duration, opts ...lru.Option) *tokenCache {
	token := int(time.Now().Add(tokenLifetime).Unix())
	c := &tokenCache{store: newFakeStore(t, map[int]int{tokenID: token})}
	c.store.beforeCall = func(context.Context, string, int) error {
		if c.down.Load() {
			return errDown
		}
		return nil
	}
	c.Backed = newBacked(t, 10, c.store, lru.Backing[int]{StaleIfError: staleIfError}, opts...)
	t.Cleanup(func() { assertClose(t, c.Backed) })
	assertGet(t, c.Backed, tokenID, token)
	return c
}

// lastAccepted presents the token every second for two hours. It returns how long the cache kept
// returning it, and how long it also passed a check of its expiration time.
func (c *tokenCache) lastAccepted() (unchecked, checked time.Duration) {
	for start := time.Now(); time.Since(start) < 2*time.Hour; time.Sleep(time.Second) {
		token, err := c.Get(context.Background(), tokenID)
		if err != nil {
			continue
		}
		unchecked = time.Since(start)
		if time.Now().Before(tokenExpiration(token)) {
			checked = time.Since(start)
		}
	}
	return unchecked, checked
}

// StaleIfError serves a token after it has expired, so only the caller's check rejects it on time.
func TestTokenExpiresDuringOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTokenCache(t, time.Hour, lru.WithExpiry(cappedTokenTTL))
		c.down.Store(true)
		unchecked, checked := c.lastAccepted()
		assert.Equal(t, tokenTTLCap+time.Hour-time.Second, unchecked)
		assert.Equal(t, tokenLifetime-time.Second, checked)
	})
}

// The token is revoked right after it is loaded. Each case gives the time until it is rejected.
func TestTokenRevocation(t *testing.T) {
	capped := lru.WithExpiry(cappedTokenTTL)
	for name, test := range map[string]struct {
		opts         []lru.Option
		staleIfError time.Duration
		outage       bool
		want         time.Duration
	}{
		"capped":                      {opts: []lru.Option{capped}, want: tokenTTLCap},
		"outage":                      {opts: []lru.Option{capped}, outage: true, want: tokenTTLCap},
		"StaleIfError":                {opts: []lru.Option{capped}, staleIfError: time.Minute, want: tokenTTLCap},
		"StaleIfError with an outage": {opts: []lru.Option{capped}, staleIfError: time.Minute, outage: true, want: tokenTTLCap + time.Minute},
		"WithSliding":                 {opts: []lru.Option{capped, lru.WithSliding()}, want: tokenLifetime},
		"WithTTL instead of a cap":    {opts: []lru.Option{lru.WithExpiry(untilTokenExpires), lru.WithTTL(tokenTTLCap)}, want: tokenLifetime},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTokenCache(t, test.staleIfError, test.opts...)
				require.NoError(t, c.store.Delete(t.Context(), tokenID))
				c.down.Store(test.outage)
				_, checked := c.lastAccepted()
				assert.Equal(t, test.want-time.Second, checked)
			})
		})
	}
}
