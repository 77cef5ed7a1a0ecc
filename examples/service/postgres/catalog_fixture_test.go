//go:build unix

package postgres_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/service/postgres"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The table starts with two pages of products in each shop. Product n is in shop n, for n up to numShops.
const (
	numShops    = 5
	numProducts = numShops * (pageSize + 4)
)

var testQueries = []query{
	{Page: 1},
	{Page: 2},
	{Category: "tea", Page: 1},
	{Category: "coffee", Page: 1},
	{Category: "tea", MaxCents: 1000, Page: 1},
}

// cacheKind selects how a deployment's catalogs are created.
type cacheKind string

const (
	inMemory    cacheKind = "memory"
	withRedis   cacheKind = "Redis"
	withRedisL2 cacheKind = "Redis with L2"
)

var allCacheKinds = []cacheKind{inMemory, withRedis, withRedisL2}

// deployment is a database and its catalogs, each with its own connections, like separate processes.
type deployment struct {
	t         *testing.T
	db        *pgxpool.Pool // for the test's own queries
	instances []*catalog    // one in memory, or two with Redis
	dsn       string
	redisAddr string
	opts      []redislru.Option
}

// eachDeployment runs test for each kind of cache, on a new database and a new Redis server.
func eachDeployment(t *testing.T, kinds []cacheKind, opts []redislru.Option, test func(*testing.T, *deployment)) {
	for _, kind := range kinds {
		t.Run(string(kind), func(t *testing.T) { test(t, newDeployment(t, kind, opts)) })
	}
}

func newDeployment(t *testing.T, kind cacheKind, opts []redislru.Option) *deployment {
	dsn := postgres.NewDatabase(t, catalogSchema) + " deadlock_timeout=20ms"
	d := &deployment{t: t, db: connect(t, dsn), dsn: dsn, opts: opts}
	_, err := d.db.Exec(t.Context(), `
		INSERT INTO products (shop, category, name, cents)
		SELECT n % $1 + 1, (ARRAY['tea', 'coffee'])[n / $1 % 2 + 1], 'product ' || n, 500 + n * 37 % 1000
		FROM generate_series(0, $2 - 1) AS n`,
		numShops, numProducts)
	require.NoError(t, err)

	if kind == inMemory {
		d.addInstance(newMemoryCatalog(connect(t, dsn, dropCancelRequests)))
		return d
	}
	if kind == withRedisL2 {
		d.opts = append(slices.Clip(opts), redislru.WithSecondLevel(time.Hour))
	}
	d.redisAddr = exectest.StartRedis(t).Addr
	d.addRedisInstance()
	d.addRedisInstance()
	return d
}

func (d *deployment) addRedisInstance() *catalog {
	return d.addInstance(newRedisCatalog(connect(d.t, d.dsn, dropCancelRequests), connectRedis(d.t, d.redisAddr), d.opts...))
}

func (d *deployment) addInstance(c *catalog, err error) *catalog {
	require.NoError(d.t, err)
	d.t.Cleanup(func() { assert.NoError(d.t, c.shutdown()) })
	d.instances = append(d.instances, c)
	return c
}

// pauseRedis stops the deployment's Redis server until the call to resume or the end of the test.
func (d *deployment) pauseRedis() (resume func()) {
	info := connectRedis(d.t, d.redisAddr).InfoMap(d.t.Context(), "server")
	require.NoError(d.t, info.Err())
	pid, err := strconv.Atoi(info.Item("Server", "process_id"))
	require.NoError(d.t, err)
	require.NoError(d.t, syscall.Kill(pid, syscall.SIGSTOP))
	resume = func() { assert.NoError(d.t, syscall.Kill(pid, syscall.SIGCONT)) }
	d.t.Cleanup(resume)
	return resume
}

// table returns every product in the order of a page, without using the example's code.
func (d *deployment) table() []product {
	rows, _ := d.db.Query(d.t.Context(), "SELECT * FROM products")
	table, err := pgx.CollectRows(rows, pgx.RowToStructByName[product])
	require.NoError(d.t, err)
	slices.SortFunc(table, func(a, b product) int { return cmp.Or(cmp.Compare(a.Cents, b.Cents), cmp.Compare(a.ID, b.ID)) })
	return table
}

// wantPage is the reference implementation of loadPage.
func wantPage(table []product, shop shopID, q query) []product {
	var matches []product
	for _, p := range table {
		if p.Shop == shop && (q.Category == "" || p.Category == q.Category) && (q.MaxCents == 0 || p.Cents <= q.MaxCents) {
			matches = append(matches, p)
		}
	}
	return matches[min((q.Page-1)*pageSize, len(matches)):min(q.Page*pageSize, len(matches))]
}

// findStale reads every page and product through the catalogs, which caches them, and describes those
// that differ from the table. It also reads the next unused ID, to cache it as not found.
func (d *deployment) findStale(catalogs ...*catalog) (stale []string) {
	table := d.table()
	byID := map[productID]product{}
	var lastID productID
	for _, p := range table {
		byID[p.ID] = p
		lastID = max(lastID, p.ID)
	}

	for _, c := range catalogs {
		for shop := shopID(1); shop <= numShops; shop++ {
			for _, q := range testQueries {
				got, err := c.pages.Get(d.t.Context(), shop, q)
				require.NoError(d.t, err)
				if want := wantPage(table, shop, q); !slices.Equal(got, want) {
					stale = append(stale, fmt.Sprintf("shop %d, %+v: got %v, want %v", shop, q, got, want))
				}
			}
		}
		for id := productID(1); id <= lastID+1; id++ {
			got, err := c.products.Get(d.t.Context(), id)
			if !errors.Is(err, lru.ErrNotFound) {
				require.NoError(d.t, err)
			}
			if got != byID[id] {
				stale = append(stale, fmt.Sprintf("product %d: got %v, want %v", id, got, byID[id]))
			}
		}
	}
	return stale
}

// awaitFresh blocks until every page and product in every instance matches the table.
func (d *deployment) awaitFresh() {
	d.t.Helper()
	awaitFresh(d.t, func() []string { return d.findStale(d.instances...) })
}
