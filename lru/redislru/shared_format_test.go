package redislru

import (
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSharedJSON(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	c := openShared[uuid, *row](t, server.client())
	key := sharedPrefix + formatKey(rowID(0))
	require.NoError(t, c.Set(t.Context(), rowID(0), &row{Version: 1}))
	assert.ErrorIs(t, c.Set(t.Context(), rowID(0), &row{Version: 2, hash: "unexported"}), ErrCodec)
	assert.Equal(t, `1 {"Version":1}`, server.do("GET", key))
	assert.NoError(t, c.Close(t.Context()))
	assert.EqualValues(t, 1, c.Stats().Sent, "a rejected value needs no invalidation")

	c = openShared[uuid, *row](t, server.client())
	server.do("SET", key, `1 {"Banned":true,"Added":[1]}`) // from a release that replaced Version with Added
	assert.Equal(t, &row{Banned: true}, get(t, c, rowID(0)))
	corrupt := []string{"", "1", "1 ", `1 {"Version":`, `1 {"Version":"one"}`, `2 {"Version":1}`, `{"Version":1}`}
	for _, stored := range corrupt {
		server.do("SET", key, stored) // without a TTL, so it is never cached
		assert.ErrorIs(t, getError(t, c, rowID(0)), ErrCodec, stored)
		assert.Equal(t, stored, server.do("GET", key), "another release may be able to read it")
	}
	assert.EqualValues(t, len(corrupt), c.Stats().CodecErrors)

	for _, err := range []error{getError(t, c, uuid{}), c.Set(t.Context(), uuid{}, nil), c.Delete(t.Context(), uuid{}), renewError(t, c, uuid{})} {
		assert.ErrorContains(t, err, "cannot be marshaled as text")
	}
}

func TestSharedWithCodec(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	c := openStrings(t, server.client(), WithCodec(marshalText, unmarshalText))
	for _, value := range []string{"", "\x00\xff"} {
		require.NoError(t, c.Set(t.Context(), "k", value))
		assert.Equal(t, "1 "+value, server.do("GET", sharedPrefix+"k"))
		assert.Equal(t, value, get(t, c, "k"))
	}
	assert.ErrorIs(t, c.Set(t.Context(), "k", "unwritable"), ErrCodec)
}

// The file holds Redis strings in format version 1, and must never change. Every release must read them.
func TestSharedStoredData(t *testing.T) {
	t.Parallel()
	var stored map[string]string
	require.NoError(t, json.Unmarshal(must(os.ReadFile("testdata/v1/shared.json")), &stored))
	old, current := startRedis(t), startRedis(t)
	for key, value := range stored {
		old.do("SET", key, value, "EX", 3600)
	}

	checkStored(t, old, current, "rows", rowID(7), &row{Version: 3, Banned: true})
	checkStored(t, old, current, "rows", rowID(8), (*row)(nil))
	checkStored(t, old, current, "a name: {=}", "key with = and :", "<ünï>\n")
	checkStored(t, old, current, "raw", "", "not JSON", WithCodec(marshalText, unmarshalText))

	written := map[string]string{}
	for _, key := range current.admin.Keys(t.Context(), "*=*").Val() {
		written[key] = current.admin.Get(t.Context(), key).Val()
	}
	assert.Equal(t, stored, written, "older releases must be able to read new values")
}

// checkStored reads value from the old server, and writes it to the current one.
func checkStored[K comparable, V any](t *testing.T, old, current *redisServer, name string, key K, value V, opts ...Option) {
	t.Helper()
	assert.Equal(t, value, get(t, openNamedShared[K, V](t, old.client(), name, opts...), key))
	assert.NoError(t, openNamedShared[K, V](t, current.client(), name, opts...).Set(t.Context(), key, value))
}

// FuzzSharedString decodes an arbitrary Redis string, which must give ErrCodec or a value that can be stored again.
func FuzzSharedString(f *testing.F) {
	for _, seed := range []string{`1 {"Version":7,"Banned":true}`, `1 {"Added":[1]}`, "1 null", "1 ", "2 {}", "{}", ""} {
		f.Add([]byte(seed))
	}
	s := newSharedStore(&link{server: &server{values: new(keyspace)}}, new(config), reflect.TypeFor[*row](), 1, 0)
	f.Fuzz(func(t *testing.T, stored []byte) {
		value, err := s.decode(stored)
		if err != nil {
			require.ErrorIs(t, err, ErrCodec)
			return
		}
		require.True(t, strings.HasPrefix(string(stored), "1 "), "decoded an unknown version")
		require.Equal(t, value, must(s.decode([]byte(must(s.encode(value))))))
	})
}
