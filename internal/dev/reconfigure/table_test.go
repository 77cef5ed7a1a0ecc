package reconfigure

import (
	"context"
	"slices"
	"time"

	"github.com/distkit/distkit/lru"
)

// absent is the value of a key that does not exist.
const absent = ""

// A table holds every version of each key, newest first. A scheduled expiration is a version that is
// written in the future.
type table map[string][]version

type version struct {
	value       string
	writtenAt   time.Time
	invalidated bool // whether the writer notified the caches
}

// versions returns the versions of key so far, newest first. The last is always absent.
func (t table) versions(key string) []version {
	all := append(slices.Clone(t[key]), version{value: absent})
	return slices.DeleteFunc(all, func(v version) bool { return v.writtenAt.After(time.Now()) })
}

// write makes v the current version of key, and cancels any scheduled expiration.
func (t table) write(key string, v version) {
	v.writtenAt = time.Now()
	t[key] = slices.Insert(t.versions(key), 0, v)
}

func (t table) expireAfter(key string, ttl time.Duration) {
	t[key] = slices.Insert(t[key], 0, version{value: absent, writtenAt: time.Now().Add(ttl), invalidated: true})
}

// load is a cache's loader.
func (t table) load(_ context.Context, key string) (string, error) {
	if value := t.versions(key)[0].value; value != absent {
		return value, nil
	}
	return "", lru.ErrNotFound
}
