package redislru

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/dev/testkit/logtest"
	"github.com/distkit/distkit/lru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var allDeployments = flag.Bool("all-deployments", false, "also change key types on a Cluster, and through a Sentinel failover")

// These are versions of one program's key.
type (
	pageKey struct {
		Tenant string
		Page   int32
	}
	reorderedKey struct { // also widened
		Page   int64
		Tenant string
	}
	addedKey struct {
		Tenant, Region string
		Page           int32
	}
	renamedKey struct {
		Org  string
		Page int32
	}
	retypedKey struct {
		Tenant string
		Page   [1]byte
	}
	marshaledKey pageKey
)

func (k marshaledKey) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%s %d", k.Tenant, k.Page), nil
}

func (k *marshaledKey) UnmarshalText(text []byte) error {
	_, err := fmt.Sscan(string(text), &k.Tenant, &k.Page)
	return err
}

var (
	withPageKey      = versionWith("original", func(page int32) pageKey { return pageKey{"acme", page} })
	withReorderedKey = versionWith("reordered", func(page int32) reorderedKey { return reorderedKey{int64(page), "acme"} })
	withRenamedKey   = versionWith("renamed", func(page int32) renamedKey { return renamedKey{"acme", page} })
	withMarshaledKey = versionWith("marshaled", func(page int32) marshaledKey { return marshaledKey{"acme", page} })

	programVersions = []programVersion{
		withPageKey, withReorderedKey, withRenamedKey, withMarshaledKey,
		versionWith("added", func(page int32) addedKey { return addedKey{"acme", "eu", page} }),
		versionWith("retyped", func(page int32) retypedKey { return retypedKey{"acme", [1]byte{byte(page)}} }),
	}
)

const sitePages = 3

// A site is a database, and the settings of the processes that cache it.
type site struct {
	t       *testing.T
	client  redis.UniversalClient
	name    string
	grouped bool
	opts    []Option

	db       table[string, string]
	writes   int
	reported errorLog
}

func newSite(t *testing.T, client redis.UniversalClient, grouped bool, opts ...Option) *site {
	s := &site{t: t, client: client, name: t.Name(), grouped: grouped}
	s.opts = append([]Option{WithTimeout(longTimeout), WithMaxStaleness(4 * longTimeout), s.reported.option()}, opts...)
	for page := range int32(sitePages) {
		s.change(page)
	}
	return s
}

func (s *site) change(page int32) {
	s.writes++
	s.db.rows.Store(fmt.Sprint(page), strconv.Itoa(s.writes))
}

// A programVersion uses one key type. Its pages are a Cache's keys, or a Grouped's groups.
type programVersion struct {
	name       string
	start      func(*site) *siteProcess
	invalidate func(s *site, pages ...int32) error // without a cache
}

// write changes a page from a program without a cache.
func (v programVersion) write(s *site, page int32) {
	s.change(page)
	require.NoError(s.t, v.invalidate(s, page))
}

type siteProcess struct {
	site   *site
	link   *link
	get    func(page int32) (string, error)
	update func(page int32, f func(context.Context) error) error
	close  func(context.Context) error
}

func versionWith[K comparable](name string, keyOf func(page int32) K) programVersion {
	pageOf := map[K]string{}
	for page := range int32(sitePages) {
		pageOf[keyOf(page)] = fmt.Sprint(page)
	}
	start := func(s *site) *siteProcess {
		p, ctx := &siteProcess{site: s}, s.t.Context()
		load := func(ctx context.Context, key K) (string, error) { return s.db.Load(ctx, pageOf[key]) }
		if s.grouped {
			g := must(NewGrouped(s.client, s.name, 100, func(ctx context.Context, group K, _ string) (string, error) { return load(ctx, group) }, s.opts...))
			p.link, p.close = g.link(), g.Close
			p.get = func(page int32) (string, error) { return g.Get(ctx, keyOf(page), "body") }
			p.update = func(page int32, f func(context.Context) error) error { return g.UpdateStore(ctx, keyOf(page), f) }
		} else {
			c := must(New(s.client, s.name, 100, lru.ReadOnly(load), s.opts...))
			p.link, p.close = c.link(), c.Close
			p.get = func(page int32) (string, error) { return c.Get(ctx, keyOf(page)) }
			p.update = func(page int32, f func(context.Context) error) error { return c.UpdateStore(ctx, keyOf(page), f) }
		}
		s.t.Cleanup(p.stop)
		return p
	}
	return programVersion{name, start, func(s *site, pages ...int32) error {
		keys := make([]K, len(pages))
		for i, page := range pages {
			keys[i] = keyOf(page)
		}
		return Invalidate(s.t.Context(), s.client, s.name, keys...)
	}}
}

func (p *siteProcess) stop() { assert.NoError(p.site.t, p.close(context.Background())) }

func (p *siteProcess) write(page int32) {
	require.NoError(p.site.t, p.update(page, func(context.Context) error {
		p.site.change(page)
		return nil
	}))
}

// verify waits for a confirmed check, after which every page must be current. That also caches the pages.
func (p *siteProcess) verify(when string) {
	t := p.site.t
	t.Helper()
	eventually(t, "the follower has read the whole log", func() bool {
		_, err := p.link.follower.check()
		return err == nil && p.link.follower.checkLimit() == minCheckEntries
	})
	for page := range int32(sitePages) {
		want, _ := p.site.db.rows.Load(fmt.Sprint(page))
		require.Equal(t, want, must(p.get(page)), "page %d %s", page, when)
	}
}

func (p *siteProcess) epoch() uint64 {
	applied, _ := p.link.follower.position()
	return applied.epoch
}

// testRollout deploys a new version next to the old one, and rolls it back.
func testRollout(s *site, from, to programVersion) {
	old := from.start(s)
	old.verify("at first")
	next := to.start(s)
	next.verify("at first")
	for _, writers := range [][]*siteProcess{{next}, {old}, {old, next}, {next, old}} {
		for page, p := range writers {
			p.write(int32(page))
		}
		next.verify("in the new process")
		old.verify("in the old process")
	}
	old.stop()

	next.write(0)
	from.write(s, 1) // the log now ends with an entry that the old version understands
	next.stop()
	old = from.start(s)
	old.verify("after the rollback")
	old.stop()

	to.write(s, 2)
	from.start(s).verify("after a write that no cache saw")
}

// forEachCacheKind runs f for a Cache and a Grouped, with and without L2.
func forEachCacheKind(t *testing.T, client redis.UniversalClient, name string, f func(*site)) {
	for _, grouped := range []bool{false, true} {
		for _, opts := range [][]Option{nil, {withL2}} {
			t.Run(fmt.Sprintf("%s,grouped=%t,L2=%t", name, grouped, opts != nil), func(t *testing.T) { f(newSite(t, client, grouped, opts...)) })
		}
	}
}

func testAllRollouts(t *testing.T, client redis.UniversalClient) {
	for i, from := range programVersions {
		for j, to := range programVersions {
			if i != j && (i == 0 || j == 0 || *allDeployments) {
				forEachCacheKind(t, client, from.name+" to "+to.name, func(s *site) { testRollout(s, from, to) })
			}
		}
	}
}

// The client has only the documented ACL.
func TestKeyChanges(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	server.do(aclCommand()...)
	client := redis.NewClient(&redis.Options{Addr: server.addr, Username: "cache", Password: "secret"})
	defer client.Close()
	testAllRollouts(t, client)
}

func TestKeyChangesOnSingleEndpointCluster(t *testing.T) {
	t.Parallel()
	testRollout(newSite(t, startSingleEndpointCluster(t).client(), false, withL2), withMarshaledKey, withPageKey)
}

func TestKeyChangesOnCluster(t *testing.T) {
	if !*allDeployments {
		t.Skip("needs -all-deployments")
	}
	t.Parallel()
	nodes := startCluster(t, 3, cacheName)
	for _, node := range nodes {
		node.do(aclCommand()...)
	}
	testAllRollouts(t, clusterClient(t, redis.ClusterOptions{Addrs: []string{nodes[0].addr}, Username: "cache", Password: "secret"}, new(tripCounter)))
}

// The new master has L2 values and both epoch keys, but has lost a write of each version.
func TestKeyChangesThroughFailover(t *testing.T) {
	if !*allDeployments {
		t.Skip("needs -all-deployments")
	}
	t.Parallel()
	master, replica, sentinel := startSentinel(t)
	client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "main", SentinelAddrs: []string{sentinel.addr}})
	t.Cleanup(func() { client.Close() })
	s := newSite(t, client, false, withL2)
	versions := []programVersion{withPageKey, withRenamedKey, withMarshaledKey}
	var processes []*siteProcess
	for _, v := range versions {
		processes = append(processes, v.start(s))
	}
	for _, p := range processes {
		p.verify("at first")
	}
	master.do("WAIT", 1, longTimeout.Milliseconds())
	signal(t, replica.PID, "STOP")
	master.do("CLIENT", "KILL", "TYPE", "replica")
	for page, p := range processes {
		p.write(int32(page))
	}
	master.Kill()
	signal(t, replica.PID, "CONT")
	eventually(t, "the replica is promoted", func() bool { return replica.infoContains("replication", "role:master") })

	for _, p := range processes {
		p.verify("after the failover")
		p.stop()
	}
	testRollout(s, withMarshaledKey, withPageKey)
}

func TestKeyChangesWithFullRedis(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	for _, to := range []programVersion{withRenamedKey, withMarshaledKey} {
		t.Run(to.name, func(t *testing.T) {
			s := newSite(t, server.client(), false, withL2)
			server.do("CONFIG", "SET", "maxmemory", "0")
			for _, v := range []programVersion{withPageKey, to} {
				p := v.start(s)
				p.verify("before Redis is full")
				p.stop()
			}
			server.do("CONFIG", "SET", "maxmemory", "1")
			testRollout(s, withPageKey, to)
		})
	}
}

// A write in another shape must void L2 even if nobody read its entry before the log was trimmed.
func TestKeyChangeBeyondLogLength(t *testing.T) {
	t.Parallel()
	client := startRedis(t).client()
	for _, pair := range [][2]programVersion{{withPageKey, withRenamedKey}, {withPageKey, withMarshaledKey}, {withMarshaledKey, withPageKey}} {
		t.Run(pair[0].name+" after "+pair[1].name, func(t *testing.T) {
			s := newSite(t, client, false, withL2)
			p := pair[0].start(s)
			p.verify("at first")
			p.link.follower.checking <- struct{}{} // holds up its checks
			pair[1].write(s, 0)
			require.NoError(t, pair[0].invalidate(s, slices.Repeat([]int32{1}, logLength+500)...))
			<-p.link.follower.checking
			p.verify("after the lag")
		})
	}
}

// Processes of three versions start, stop and write at random, along with programs that have no cache.
func TestRandomKeyChanges(t *testing.T) {
	t.Parallel()
	client := startRedis(t).client()
	for seed := range uint64(testkit.Size(t, 10, 40)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 0))
			s := newSite(t, client, seed%2 == 0, withL2)
			versions := []programVersion{withPageKey, withRenamedKey, withMarshaledKey}
			running := make([]*siteProcess, len(versions))
			for step := range 60 {
				i, page := rnd.IntN(len(versions)), rnd.Int32N(sitePages)
				switch p, action := running[i], rnd.IntN(4); {
				case action == 0:
					versions[i].write(s, page)
				case p == nil:
					running[i] = versions[i].start(s)
					running[i].verify(fmt.Sprint("at step ", step))
				case action == 1:
					p.write(page)
				default:
					p.verify(fmt.Sprint("at step ", step))
					p.stop()
					running[i] = nil
				}
			}
		})
	}
}

// Other readers keep loads and leases of every version in flight during the writes.
func TestKeyChangesUnderLoad(t *testing.T) {
	t.Parallel()
	forEachCacheKind(t, startRedis(t).client(), "three versions", func(s *site) {
		processes := []*siteProcess{withPageKey.start(s), withRenamedKey.start(s), withMarshaledKey.start(s), withMarshaledKey.start(s)}
		s.db.afterLoad(func() error {
			time.Sleep(rand.N(time.Millisecond))
			return nil
		})
		ctx, stop := context.WithCancel(s.t.Context())
		var readers sync.WaitGroup
		defer readers.Wait()
		defer stop()
		for _, p := range processes {
			readers.Go(func() {
				for sleep(ctx, 200*time.Microsecond, nil) {
					_, err := p.get(rand.Int32N(sitePages))
					assert.NoError(s.t, err)
				}
			})
		}
		for range 10 {
			for range 3 {
				processes[rand.IntN(len(processes))].write(rand.Int32N(sitePages))
			}
			for _, p := range processes {
				p.verify("after the writes")
			}
		}
	})
}

// While every process has the same shape, a write invalidates one key, and nothing is reported.
func TestSameShapeKeepsOtherKeys(t *testing.T) {
	t.Parallel()
	forEachCacheKind(t, startRedis(t).client(), "reordered", func(s *site) {
		a, b := withPageKey.start(s), withReorderedKey.start(s)
		require.NoError(s.t, InvalidateAll(s.t.Context(), s.client, s.name))
		a.verify("at first")
		b.verify("at first")
		epoch := a.epoch()
		for _, write := range []func(){func() { a.write(0) }, func() { b.write(0) }, func() { withPageKey.write(s, 0) }} {
			write()
			a.verify("after a write")
			b.verify("after a write")
		}
		loads := s.db.loads.Load()
		a.write(0)
		must(a.link.follower.check())
		must(b.link.follower.check())
		must(a.get(1))
		must(b.get(1))
		assert.Equal(s.t, loads, s.db.loads.Load(), "page 1 must stay cached")
		assert.Equal(s.t, epoch, a.epoch())
		assert.NoError(s.t, s.reported.get())
	})
}

// A database without unsigned columns stores a large uint64 as a negative number, so the same row's text differs.
func TestKeyChangesSign(t *testing.T) {
	t.Parallel()
	type signed struct{ Hash int64 }
	type unsigned struct{ Hash uint64 }
	testRollout(newSite(t, startRedis(t).client(), false, withL2),
		versionWith("signed", func(page int32) signed { return signed{^int64(page)} }),
		versionWith("unsigned", func(page int32) unsigned { return unsigned{^uint64(page)} }))
}

// A migration job can call InvalidateAll before any cache has started. It is no process with other keys.
func TestInvalidateAllBeforeStructCache(t *testing.T) {
	t.Parallel()
	s := newSite(t, startRedis(t).client(), false, withL2)
	require.NoError(t, InvalidateAll(t.Context(), s.client, s.name))
	p := withPageKey.start(s)
	p.write(0)
	p.verify("after a write")
	assert.NoError(t, s.reported.get())
}

// Once the old version has gone, one more write may report it. Later writes are ordinary.
func TestEndOfRollout(t *testing.T) {
	t.Parallel()
	s := newSite(t, startRedis(t).client(), false, withL2)
	old := withMarshaledKey.start(s)
	old.write(0)
	old.stop()
	p := withPageKey.start(s)
	p.write(0)
	p.verify("after the rollout")
	epoch, reported := p.epoch(), s.reported.get()

	p.write(1)
	p.verify("after another write")
	assert.Equal(t, epoch, p.epoch())
	assert.Equal(t, reported, s.reported.get())
}

// Appends that share a batch must keep their own versions.
func TestBatchOfDifferentShapes(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	// Even a closed cache can have a check in flight, which would restore the epoch key, so start none.
	client := server.client()
	text, plain := must(newServer(client, cacheName, longTimeout)), must(newServer(client, cacheName, longTimeout))
	defer text.stop()
	defer plain.stop()
	text.setKeyType[string](new(config))
	plain.setKeyType[pageKey](new(config))
	for range 10 { // the order of a batch's script calls is random
		server.do("SET", text.epochKey, "-")
		server.do("XADD", text.logKey, "MAXLEN", 1, "*", "v", plain.version, "key", "Page=0")
		calls := [][]*request{{text.appendRequest("acme 1", withValues)}, {plain.appendRequest("Page=1", withValues)}}
		sender{plain.hub.client, &plain.hub.scripts}.sendAppends(t.Context(), nil, slices.Clone(calls))
		require.NoError(t, calls[0][0].Err)
		require.NoError(t, calls[1][0].Err)
		assert.Zero(t, server.do("EXISTS", text.epochKey))
		for _, m := range must(server.admin.XRange(t.Context(), text.logKey, "-", "+").Result()) {
			key, _ := m.Values["key"].(string)
			assert.Equal(t, strings.HasPrefix(key, "Page="), m.Values["v"] != textVersion, "entry %v", m.Values)
		}
	}
}

// As docs/formats.md describes, programs in other languages can invalidate a struct key.
func TestStructKeyRecipes(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	s := newSite(t, server.client(), false, withL2)
	s.name = cacheName
	const log, epoch, structEpoch = "redislru:1:{rows}:log", "redislru:1:{rows}:epoch", "redislru:1:{rows}:epoch:struct"
	script := strings.NewReplacer("```lua", "", "```", "").Replace(string(must(os.ReadFile("testdata/tables/struct_append.md"))))
	write := func() {
		s.change(1)
		server.do("DEL", "redislru:1:rows:Page=1&Tenant=acme")
		server.do("EVAL", script, 3, log, epoch, structEpoch, "struct:Page=int&Tenant=string", "Page=1&Tenant=acme")
	}

	p := withPageKey.start(s)
	p.verify("at first")
	before := p.epoch()
	write()
	p.verify("after one key")
	assert.Equal(t, before, p.epoch(), "the other keys must stay cached")

	p.stop()
	withMarshaledKey.write(s, 0)
	write()
	p = withPageKey.start(s)
	p.verify("after a write in another shape")

	text := withMarshaledKey.start(s)
	text.verify("at first")
	server.do("CONFIG", "SET", "maxmemory", "1")
	write()
	text.verify("in a process with other keys")
	p.verify("again")

	s.change(2)
	server.do("DEL", epoch, structEpoch)
	p.verify("with a full Redis")
	text.verify("with a full Redis")
}

// The log is global, so this test is not parallel.
func TestLogOfOtherShape(t *testing.T) {
	client := startRedis(t).client()
	const pageShape, renamedShape = "struct:Page=int&Tenant=string", "struct:Org=string&Page=int"
	for name, x := range map[string]struct {
		run  func(*site)
		want string
	}{
		"reader": {func(s *site) {
			withPageKey.start(s)
			withRenamedKey.write(s, 0)
		}, renamedShape},
		// The writer must report the other process, which may be from a release that logs nothing.
		"writer": {func(s *site) {
			withMarshaledKey.start(s).stop()
			withPageKey.start(s).write(0)
		}, "MarshalText keys"},
	} {
		t.Run(name, func(t *testing.T) {
			logged, s := logtest.Capture(t), newSite(t, client, false)
			s.opts = s.opts[:2] // without the error handler
			x.run(s)
			for _, want := range []string{otherShape, s.name, pageShape, x.want} {
				waitForLog(t, logged, want)
			}
			assert.NotContains(t, logged.String(), "acme")
		})
	}
}
