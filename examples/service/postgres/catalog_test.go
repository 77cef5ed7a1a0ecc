//go:build unix

package postgres_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/service/postgres"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// catalogWrites has one write of each kind. No two change the same shop or product, so one write's
// invalidations cannot make up for another's.
var catalogWrites = []struct {
	name string
	run  func(context.Context, *catalog) error
}{
	{"add", func(ctx context.Context, c *catalog) error {
		_, err := c.add(ctx, product{Shop: 1, Category: "tea", Name: "new", Cents: 1})
		return err
	}},
	{"setPrice", func(ctx context.Context, c *catalog) error { return c.setPrice(ctx, 2, 9999) }},
	{"move", func(ctx context.Context, c *catalog) error { return c.move(ctx, 3, 4) }},
	{"discount", func(ctx context.Context, c *catalog) error { return c.discount(ctx, 5, "tea", 40) }},
}

func TestCatalogExample(t *testing.T) {
	const want = `downtown: assam=800
downtown after the discount: assam=600 sencha=900
downtown after the move: assam=600
airport after the move: sencha=900
new price of sencha: 1500
`
	assert.Equal(t, want, runExample(t, postgres.NewDatabase(t, ""), Example_catalog))
}

// A write is visible immediately in its own instance, and soon in the other.
func TestCatalogWrites(t *testing.T) {
	eachDeployment(t, allCacheKinds, healthyRedis(), func(t *testing.T, d *deployment) {
		writer := d.instances[0]
		d.awaitFresh()
		for _, write := range catalogWrites {
			before := d.table()
			require.NoError(t, write.run(t.Context(), writer), write.name)
			require.NotEqual(t, before, d.table(), write.name)
			require.Empty(t, d.findStale(writer), write.name)
			d.awaitFresh()
		}
	})
}

// Writes to one shop reload nothing in the others, and neither do rejected writes to those shops.
func TestCatalogOtherShopsStayCached(t *testing.T) {
	eachDeployment(t, allCacheKinds, healthyRedis(), func(t *testing.T, d *deployment) {
		ctx, writer := t.Context(), d.instances[0]
		d.awaitFresh()
		require.Error(t, writer.setPrice(ctx, 2, -1))
		require.Error(t, writer.discount(ctx, 3, "tea", 200))
		require.NoError(t, writer.discount(ctx, 4, "no such category", 10))
		require.ErrorIs(t, writer.move(ctx, 1_000_000, 5), pgx.ErrNoRows)
		require.NoError(t, writer.discount(ctx, 1, "tea", 10))

		// Read only shop 1 until the last invalidation has arrived, so that any other load is counted below.
		table := d.table()
		for _, c := range d.instances {
			postgres.Eventually(t, "the discount is visible", func() bool {
				page, err := c.pages.Get(ctx, 1, query{Page: 1})
				require.NoError(t, err)
				p, err := c.products.Get(ctx, 1)
				require.NoError(t, err)
				return slices.Equal(page, wantPage(table, 1, query{Page: 1})) && slices.Contains(table, p)
			})

			pageLoads, productLoads := loads(c.pages), loads(c.products)
			for _, p := range table {
				if p.Shop == 1 {
					continue
				}
				_, err := c.products.Get(ctx, p.ID)
				require.NoError(t, err)
				for _, q := range testQueries {
					_, err := c.pages.Get(ctx, p.Shop, q)
					require.NoError(t, err)
				}
			}
			assert.Equal(t, pageLoads, loads(c.pages), "pages were reloaded")
			assert.Equal(t, productLoads, loads(c.products), "products were reloaded")
		}
		d.awaitFresh()
	})
}

// Each write is canceled during its commit, which takes effect after everything has been cached again.
func TestCatalogCanceledDuringCommit(t *testing.T) {
	eachDeployment(t, allCacheKinds, healthyRedis(), func(t *testing.T, d *deployment) {
		gate := newCommitGate(t, d.db, "products")
		d.awaitFresh()
		for _, write := range catalogWrites {
			before := d.table()
			gate.cancelDuringCommit(
				func(ctx context.Context) error { return write.run(ctx, d.instances[0]) },
				func() { d.findStale(d.instances...) },
			)
			require.NotEqual(t, before, d.table(), "%s must take effect", write.name)
		}
		d.awaitFresh()
	})
}

// A product moves from shop 1 to 2 while a move to shop 3 waits. The second move must invalidate shop 2.
func TestCatalogOverlappingMoves(t *testing.T) {
	d := newDeployment(t, inMemory, nil)
	ctx, c := t.Context(), d.instances[0]
	gate := newCommitGate(t, d.db, "products")

	first, err := d.db.Begin(ctx)
	require.NoError(t, err)
	defer first.Rollback(ctx)
	_, err = first.Exec(ctx, `
		SET LOCAL session_replication_role = replica; -- disables the gate's trigger
		UPDATE products SET shop = 2 WHERE id = 1`)
	require.NoError(t, err)

	gate.hold()
	second := make(chan error, 1)
	go func() { second <- c.move(ctx, 1, 3) }()
	gate.awaitBlocked(1) // by the row lock
	require.NoError(t, first.Commit(ctx))
	gate.awaitBlocked(1)             // by the gate
	require.Empty(t, d.findStale(c)) // caches the product in shop 2

	gate.release()
	require.NoError(t, <-second)
	assert.Empty(t, d.findStale(c))
}

// quickOutage returns options that detect a Redis outage sooner than the defaults, to shorten the tests.
func quickOutage() []redislru.Option {
	return []redislru.Option{redislru.WithTimeout(50 * time.Millisecond), redislru.WithMaxStaleness(400 * time.Millisecond)}
}

// Writes succeed while Redis is paused. The other instance must see them without Redis, and must not
// return to the old L2 values afterward.
func TestCatalogWithPausedRedis(t *testing.T) {
	eachDeployment(t, []cacheKind{withRedis, withRedisL2}, quickOutage(), func(t *testing.T, d *deployment) {
		writer := d.instances[0]
		d.awaitFresh()
		resume := d.pauseRedis()
		for _, write := range catalogWrites {
			require.NoError(t, write.run(t.Context(), writer), write.name)
		}
		require.Empty(t, d.findStale(writer))
		d.awaitFresh()

		resume()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, writer.products.Flush(ctx))
		require.NoError(t, writer.pages.Flush(ctx))
		assert.Empty(t, d.findStale(d.addRedisInstance()), "a new instance, which reads the L2 cache")
		d.awaitFresh()
	})
}

// Both instances read and write while 25% of the writers give up early. Redis is healthy in the first
// round, and paused for part of the second.
func TestCatalogUnderLoad(t *testing.T) {
	eachDeployment(t, []cacheKind{withRedis, withRedisL2}, quickOutage(), func(t *testing.T, d *deployment) {
		load := startCatalogLoad(d, 1)
		load.await(100)
		load.stop()
		d.awaitFresh()

		load = startCatalogLoad(d, 2)
		load.await(20)
		resume := d.pauseRedis()
		load.await(60)
		resume()
		load.await(20)
		load.stop()
		d.awaitFresh()
	})
}
