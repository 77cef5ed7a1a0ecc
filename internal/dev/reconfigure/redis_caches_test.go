package reconfigure

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
)

var redisCacheSettings = []setting{
	parameter("constructor", "New", "NewGrouped", "NewShared"),
	parameter("key", "string", "struct", "renamed"), // NewShared always has strings
	parameter("capacity", 100, 1),
	parameter("ttl", 20*time.Second, 500*time.Millisecond), // only for NewShared
	option("WithTTL", redislru.WithTTL, 100*time.Millisecond, 3*time.Second),
	option("WithSecondLevel", redislru.WithSecondLevel, 300*time.Millisecond, 2*time.Second, time.Hour),
	option("WithCodec", withCodec, "json", "raw"),
	option("WithNegativeTTL", redislru.WithNegativeTTL, 200*time.Millisecond, 20*time.Second),
	option("WithRefreshAhead", redislru.WithRefreshAhead, 2*time.Second),
	option("WithStaleIfError", redislru.WithStaleIfError, time.Minute),
	option("WithLease", redislru.WithLease, 50*time.Millisecond),
	option("WithMaxStaleness", redislru.WithMaxStaleness, 10*time.Second),
	option("WithLocal", func(d time.Duration) redislru.Option { return redislru.WithLocal(withTTLFunc(d)) }, time.Second),
}

func withCodec(name string) redislru.Option {
	if name == "json" {
		return redislru.WithCodec(json.Marshal, json.Unmarshal)
	}
	marshal := func(v any) ([]byte, error) { return []byte(v.(string)), nil }
	unmarshal := func(data []byte, v any) error {
		*v.(*string) = string(data)
		return nil
	}
	return redislru.WithCodec(marshal, unmarshal)
}

// Caches that share a name must return only values that were written, and not for too long after they
// were replaced. They must report no lasting errors, and their keys must expire.
func TestRedisCaches(t *testing.T) {
	subject{settings: redisCacheSettings, seeds: 100, overlaps: true, newModel: newRedisCacheModel}.test(t)
}

// These are redislru's defaults.
const (
	defaultCacheTTL     = 5 * time.Minute
	defaultMaxStaleness = 2 * time.Second
	defaultCacheLease   = 3 * time.Second
)

type redisCacheModel struct {
	*rollout
	server   *server
	database table    // behind a Cache or Grouped
	shared   table    // what a Shared stores in Redis
	reported sync.Map // the errors so far, with the deploys that were running
}

func newRedisCacheModel(r *rollout) model {
	r.maxPause = 5 * time.Second
	return &redisCacheModel{rollout: r, server: newServer(r), database: table{}, shared: table{}}
}

func (m *redisCacheModel) start(c config) (process, error) {
	client := m.server.newClient()
	capacity := c.number("capacity")
	opts := append(options[redislru.Option](redisCacheSettings, c), redislru.WithErrorHandler(m.checkError))
	if c.value("constructor") == "NewShared" {
		cache, err := redislru.NewShared[string, string](client, "cache", capacity, c.duration("ttl"), opts...)
		return &sharedProcess{m, c, cache}, err
	}
	p := &databaseProcess{redisCacheModel: m, config: c}
	switch c.value("key") {
	case "struct":
		return p, openCache(p, client, opts, func(row string) slugKey { return slugKey{row} }, func(k slugKey) string { return k.Slug })
	case "renamed":
		return p, openCache(p, client, opts, func(row string) pathKey { return pathKey{row} }, func(k pathKey) string { return k.Path })
	}
	return p, openCache(p, client, opts, strings.Clone, strings.Clone)
}

type (
	slugKey struct{ Slug string }
	pathKey struct{ Path string }
)

// A databaseProcess caches the database with a Cache, or with a Grouped that has one group per row.
type databaseProcess struct {
	*redisCacheModel
	config config
	get    func(row string) (string, error)
	update func(row string, f func(context.Context) error) error
	close  func(context.Context) error
}

// openCache gives p a cache whose keys or groups have type K.
func openCache[K comparable](p *databaseProcess, client redis.UniversalClient, opts []redislru.Option, keyOf func(row string) K, rowOf func(K) string) error {
	capacity := p.config.number("capacity")
	load := func(ctx context.Context, key K) (string, error) { return p.database.load(ctx, rowOf(key)) }
	if p.config.value("constructor") == "NewGrouped" {
		loadPage := func(ctx context.Context, group K, _ string) (string, error) { return load(ctx, group) }
		g, err := redislru.NewGrouped(client, "cache", capacity, loadPage, opts...)
		p.get = func(row string) (string, error) { return g.Get(ctx, keyOf(row), "page") }
		p.update = func(row string, f func(context.Context) error) error { return g.UpdateStore(ctx, keyOf(row), f) }
		p.close = g.Close
		return err
	}
	c, err := redislru.New(client, "cache", capacity, lru.ReadOnly(load), opts...)
	p.get = func(row string) (string, error) { return c.Get(ctx, keyOf(row)) }
	p.update = func(row string, f func(context.Context) error) error { return c.UpdateStore(ctx, keyOf(row), f) }
	p.close = c.Close
	return err
}

func (p *databaseProcess) step() {
	key, value := p.drawRow()
	switch p.rng.IntN(8) {
	case 0:
		p.checkError(p.update(key, func(context.Context) error {
			p.database.write(key, version{value: pick(p.rng, absent, value, value), invalidated: true})
			return nil
		}))
	case 1: // as if the writer crashed before it could invalidate the key
		p.database.write(key, version{value: value})
	default:
		got, err := p.get(key)
		// Exception (redislru.WithCodec): a custom codec must reject another custom codec's data itself.
		if !p.usedCodecs("raw", "json") {
			p.checkRead(p.config, p.database, key, got, err)
		}
	}
	p.checkKeysExpire()
}

func (p *databaseProcess) stop() { p.checkError(p.close(ctx)) }

// A sharedProcess stores its values in Redis, without a database.
type sharedProcess struct {
	*redisCacheModel
	config config
	cache  *redislru.Shared[string, string]
}

func (p *sharedProcess) step() {
	key, value := p.drawRow()
	if p.rng.IntN(4) == 0 {
		p.shared.write(key, version{value: value, invalidated: true})
		p.shared.expireAfter(key, p.config.duration("ttl"))
		p.checkError(p.cache.Set(ctx, key, value))
	} else {
		got, err := p.cache.Get(ctx, key)
		// Exception (redislru.WithCodec): a Shared cannot switch encodings in a single deploy.
		if !p.usedCodecs("raw", "json") && !p.usedCodecs("raw", nil) {
			p.checkRead(p.config, p.shared, key, got, err)
		}
	}
	p.checkKeysExpire()
}

func (p *sharedProcess) stop() { p.checkError(p.cache.Close(ctx)) }

// drawRow returns one of a few keys, and a new value.
func (m *redisCacheModel) drawRow() (key, value string) {
	return pick(m.rng, "a", "b"), fmt.Sprint("v", m.rng.Uint32())
}

// usedCodecs reports whether the deploys so far include both codecs. The default one is nil.
func (m *redisCacheModel) usedCodecs(a, b any) bool {
	used := m.deployed.distinct("WithCodec")
	return slices.Contains(used, a) && slices.Contains(used, b)
}

// checkRead asserts that the result of Get is a version of key in rows, and is not too stale.
func (m *redisCacheModel) checkRead(c config, rows table, key, got string, err error) {
	if err != nil && !errors.Is(err, lru.ErrNotFound) {
		m.failf("Get(%q): %v", key, err)
	}
	versions := rows.versions(key)
	i := slices.IndexFunc(versions, func(v version) bool { return v.value == got })
	if i < 0 {
		m.failf("Get(%q) returned %q, which was never written", key, got)
		return
	}
	for _, v := range versions[:i] {
		if age := time.Since(v.writtenAt); age > m.maxDelay(c, v, got) {
			m.failf("Get(%q) returned %q, %v after the write of %q", key, got, age, v.value)
		}
	}
}

// maxDelay returns how long a process with config c may return an older value instead of v.
func (m *redisCacheModel) maxDelay(c config, v version, older string) time.Duration {
	// Exception (redislru.WithSecondLevel): L2 entries keep the TTL of the deploy that stored them.
	switch {
	case v.invalidated:
		return cmp.Or(c.duration("WithMaxStaleness"), defaultMaxStaleness)
	case older == absent && !c.has("WithNegativeTTL"):
		return 0
	case older == absent:
		return c.duration("WithNegativeTTL") + m.deployed.longest("WithNegativeTTL")
	default:
		localTTL := cmp.Or(c.duration("WithTTL"), defaultCacheTTL)
		localTTL = min(localTTL, cmp.Or(c.duration("WithLocal"), localTTL))
		return localTTL + m.deployed.longest("WithSecondLevel")
	}
}

// checkError asserts that err is nil.
//
// Exception (redislru.WithCodec): another codec's value is reported as ErrCodec. It must then be
// replaced, so the error may recur for a key only while deploys overlap. A Shared cannot replace it,
// and reports it for as long as WithStaleIfError hides it from callers.
//
// Exception (redislru.New): a process with another key type is reported, even just after it has stopped.
func (m *redisCacheModel) checkError(err error) {
	if err == nil {
		return
	}
	otherCodec := errors.Is(err, redislru.ErrCodec) && len(m.deployed.distinct("WithCodec")) > 1
	otherKeys := strings.Contains(err.Error(), "every write empties the cache") && (len(m.deployed.distinct("key")) > 1 || slices.Contains(m.deployed.distinct("constructor"), "NewShared"))
	_, repeated := m.reported.LoadOrStore(fmt.Sprint(m.oldest, m.newest(), err), true)
	switch {
	case !otherCodec && !otherKeys:
		m.failf("unexpected error: %v", err)
	case otherKeys:
	case otherCodec && m.deployed[m.newest()].value("constructor") == "NewShared":
	case repeated && !m.overlapping():
		m.failf("lasting error: %v", err)
	}
}

func (m *redisCacheModel) checkKeysExpire() {
	for _, key := range m.server.keys() {
		if strings.Contains(key, "{cache}") { // the invalidation log and the epoch
			m.server.checkTTL(key, 24*time.Hour)
		} else { // a Grouped's generations last the longest
			m.server.checkTTL(key, 10*max(m.deployed.longest("WithSecondLevel"), defaultCacheLease))
		}
	}
}
