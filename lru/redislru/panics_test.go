package redislru

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEvictionPanicDuringInvalidation(t *testing.T) {
	t.Parallel()
	client, db := startRedis(t).client(), newTable("k")
	c := open(t, client, db, WithLocal(lru.WithOnEvict(func(string, string, lru.Reason) { panic("bug") })))
	get(t, c, "k")

	db.rows.Store("k", "new")
	require.NoError(t, Invalidate(t.Context(), client, cacheName, "k"))
	waitForValue(t, c, "k", "new")
	db.rows.Store("k", "newer")
	require.NoError(t, InvalidateAll(t.Context(), client, cacheName))
	waitForValue(t, c, "k", "newer")
}

func TestErrorHandlerPanic(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	var calls atomic.Int64
	open(t, server.client(), newTable(), WithErrorHandler(func(error) {
		calls.Add(1)
		panic("bug")
	}))
	server.Kill()
	eventually(t, "the handler is called again", func() bool { return calls.Load() > 1 })
}

// emailKey is a key whose UnmarshalText panics on text without an at sign.
type emailKey struct{ address, domain string }

func (k emailKey) MarshalText() ([]byte, error) { return []byte(k.address), nil }

func (k *emailKey) UnmarshalText(text []byte) error {
	*k = emailKey{string(text), strings.Split(string(text), "@")[1]}
	return nil
}

func TestKeyParserPanic(t *testing.T) {
	assert.NotPanics(t, func() { new(adapter[emailKey]).expire("42") })
	keys := resolveKeys([]emailKey{{}, {"a@b", "b"}})
	assert.Equal(t, []string{"a@b"}, keys.texts)
	assert.ErrorIs(t, keys.skipped.firstErr, errKeyPanic)
}
