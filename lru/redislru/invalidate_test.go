package redislru

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestExternalInvalidations(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	client, db := server.client(), newTable()
	a, b := open(t, client, db, withL2), open(t, client, db, withL2)
	const log = "redislru:1:{rows}:log"
	many := make([]string, maxUnsent+1)
	for name, invalidate := range map[string]func() error{
		"Cache.Invalidate":         func() error { return a.Invalidate(t.Context(), "6", "7") },
		"Cache.InvalidateAll":      func() error { return a.InvalidateAll(t.Context()) },
		"more than maxUnsent keys": func() error { return a.Invalidate(t.Context(), many...) },
		"Invalidate":               func() error { return Invalidate(t.Context(), client, cacheName, 7) },
		"InvalidateAll":            func() error { return InvalidateAll(t.Context(), client, cacheName) },
		"raw commands for one key": func() error {
			server.do("DEL", "redislru:1:rows:7")
			return client.Do(t.Context(), "XADD", log, "NOMKSTREAM", "MAXLEN", "~", 10000, "*", "v", 1, "key", 7).Err()
		},
		"raw commands for all keys": func() error {
			server.do("DEL", "redislru:1:{rows}:epoch")
			return client.Do(t.Context(), "XADD", log, "NOMKSTREAM", "*", "v", 1).Err()
		},
		"entry with a newer version": func() error {
			server.do("DEL", "redislru:1:rows:7")
			return client.Do(t.Context(), "XADD", log, "*", "v", 2, "key", "something else").Err()
		},
	} {
		db.rows.Store("7", name)
		require.NoError(t, invalidate(), name)
		if strings.HasPrefix(name, "Cache.") {
			assert.Equal(t, name, get(t, a, "7"), "the caller must see the change immediately")
		}
		waitForValue(t, a, "7", name)
		waitForValue(t, b, "7", name)
	}
}
