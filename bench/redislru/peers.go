package redislru

import (
	"context"
	"encoding/json"
	"fmt"
	"math/bits"
	"runtime"
	"time"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/bench/redisserver"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	rediscache "github.com/go-redis/cache/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidisaside"
)

type user struct {
	Name, Mail string
	Age        int
}

var ada = &user{"Ada Lovelace", "ada@example.com", 36}

// cache is a common adapter for each library's two-level cache (in-process and Redis).
type cache struct {
	get     func(key string) *user
	load    func(key string) *user // like get, but loads from the database on a Redis miss
	set     func(key string, u *user)
	update  func(key string, change func(*user)) // atomic; nil unless a row uses it
	getMany func(keys []string) map[string]*user // only for the GetMany row
	close   func()
}

const ttl = time.Hour

var ctx = context.Background()

// database is a store that returns ada for every key.
type database struct{}

func (database) Load(context.Context, string) (*user, error) { return ada, nil }
func (database) Save(context.Context, string, *user) error   { return nil }
func (database) Delete(context.Context, string) error        { return nil }

// deployment is the Redis server and the database behind a cache.
type deployment struct {
	address  func() string
	store    lru.Store[string, *user]
	poolSize int // go-redis connections per client; 0 selects the default of 10 per core
}

var (
	loopback = deployment{address: redisserver.Address, store: database{}}
	remote   = deployment{address: redisserver.RemoteAddress, store: database{}}

	// largePool has the default pool size of an eight-core machine.
	largePool = deployment{address: redisserver.Address, store: database{}, poolSize: 80}
)

// library creates a cache that holds up to capacity values locally.
type library func(d deployment, capacity int) cache

type userCache = redislru.Cache[string, *user]

// open creates a distkit cache with a dedicated client.
func open(d deployment, capacity int) (c *userCache, closeBoth func()) {
	client := redis.NewClient(&redis.Options{Addr: d.address(), PoolSize: d.poolSize})
	c = bar.Must(redislru.New(client, "bench", capacity, d.store, redislru.WithTTL(ttl), redislru.WithSecondLevel(ttl)))
	return c, func() {
		bar.Check(c.Close(ctx))
		bar.Check(client.Close())
	}
}

func ours(d deployment, capacity int) cache {
	c, closeBoth := open(d, capacity)
	get := func(key string) *user { return bar.Must(c.Get(ctx, key)) }
	return cache{
		get:   get,
		load:  get,
		set:   func(key string, u *user) { bar.Check(c.Set(ctx, key, u)) },
		close: closeBoth,
	}
}

func backed(d deployment, capacity int) cache {
	c := bar.Must(lru.NewBacked(capacity, d.store, lru.Backing[string]{}, lru.WithTTL(ttl)))
	return cache{
		get:   func(key string) *user { return bar.Must(c.Get(ctx, key)) },
		set:   func(key string, u *user) { bar.Check(c.Set(ctx, key, u)) },
		close: func() { bar.Check(c.Close(ctx)) },
	}
}

// goRedisCache adapts go-redis/cache. Like rueidis, it stores encoded values locally, so even a
// local hit must decode.
func goRedisCache(d deployment, capacity int) cache {
	client := redis.NewClient(&redis.Options{Addr: d.address(), PoolSize: d.poolSize})
	c := rediscache.New(&rediscache.Options{Redis: client, LocalCache: rediscache.NewTinyLFU(capacity, ttl)})
	return cache{
		get: func(key string) *user {
			u := new(user)
			return bar.Must(u, c.Get(ctx, key, u))
		},
		load: func(key string) *user {
			u := new(user)
			fromDatabase := func(*rediscache.Item) (any, error) { return d.store.Load(ctx, key) }
			return bar.Must(u, c.Once(&rediscache.Item{Ctx: ctx, Key: key, Value: u, TTL: ttl, Do: fromDatabase}))
		},
		set: func(key string, u *user) {
			bar.Check(d.store.Save(ctx, key, u))
			bar.Check(c.Set(&rediscache.Item{Ctx: ctx, Key: key, Value: u, TTL: ttl}))
		},
		close: func() { bar.Check(client.Close()) },
	}
}

func rueidisOptions(d deployment, capacity int) rueidis.ClientOption {
	const entrySize = 500                                               // rueidis measures capacity in bytes
	connections := 1 << min(bits.Len(uint(runtime.GOMAXPROCS(0)))-1, 2) // the rueidis default; each connection has its own cache
	return rueidis.ClientOption{InitAddress: []string{d.address()}, CacheSizeEachConn: capacity * entrySize / connections}
}

// rueidisAside locks a key while it loads, and invalidates on write, like redislru.
func rueidisAside(d deployment, capacity int) cache {
	c := bar.Must(rueidisaside.NewClient(rueidisaside.ClientOption{ClientOption: rueidisOptions(d, capacity)}))
	fromDatabase := func(ctx context.Context, key string) (string, error) {
		data, err := json.Marshal(bar.Must(d.store.Load(ctx, key)))
		return rueidis.BinaryString(data), err
	}
	get := func(key string) *user {
		u := new(user)
		return bar.Must(u, json.Unmarshal([]byte(bar.Must(c.Get(ctx, ttl, key, fromDatabase))), u))
	}
	return cache{
		get:  get,
		load: get,
		set: func(key string, u *user) {
			bar.Check(d.store.Save(ctx, key, u))
			bar.Check(c.Del(ctx, key))
		},
		close: c.Close,
	}
}

func rueidisCache(d deployment, capacity int) cache {
	c := bar.Must(rueidis.NewClient(rueidisOptions(d, capacity)))
	read := func(key string) rueidis.RedisResult { return c.DoCache(ctx, c.B().Get().Key(key).Cache(), ttl) }
	set := func(key string, u *user) {
		bar.Check(c.Do(ctx, c.B().Set().Key(key).Value(rueidis.BinaryString(bar.Must(json.Marshal(u)))).Ex(ttl).Build()).Error())
	}
	return cache{
		get: func(key string) *user {
			u := new(user)
			return bar.Must(u, read(key).DecodeJSON(u))
		},
		load: func(key string) *user {
			if err := read(key).Error(); !rueidis.IsRedisNil(err) {
				panic(fmt.Sprintf("the read of %s is no miss: %v", key, err))
			}
			set(key, ada)
			return ada
		},
		set:   set,
		close: c.Close,
	}
}
