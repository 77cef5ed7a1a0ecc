//go:build unix

package postgres_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/service/postgres"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
)

// catalogLoad is a group of callers that make random writes and reads.
type catalogLoad struct {
	t                 *testing.T
	stop              func() // waits for the callers
	succeeded, gaveUp atomic.Int64
}

func startCatalogLoad(d *deployment, seed uint64) *catalogLoad {
	ctx, cancel := context.WithCancel(d.t.Context())
	var callers sync.WaitGroup
	l := &catalogLoad{t: d.t}
	l.stop = func() {
		cancel()
		callers.Wait()
	}
	d.t.Cleanup(l.stop)
	for i := range 6 {
		c, rng := d.instances[i%len(d.instances)], rand.New(rand.NewPCG(seed, uint64(i)))
		callers.Go(func() {
			for ctx.Err() == nil {
				l.write(c, rng)
				l.read(c, rng)
			}
		})
	}
	return l
}

// await blocks until n more writes have succeeded, and at least one more has been canceled.
func (l *catalogLoad) await(n int64) {
	succeeded, gaveUp := l.succeeded.Load(), l.gaveUp.Load()
	postgres.Eventually(l.t, "writes succeed and are canceled", func() bool {
		return l.succeeded.Load() >= succeeded+n && l.gaveUp.Load() > gaveUp
	})
}

func (l *catalogLoad) write(c *catalog, rng *rand.Rand) {
	timeout := time.Minute
	if rng.IntN(4) == 0 {
		timeout = time.Duration(rng.IntN(3000)) * time.Microsecond
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	shop, id := shopID(1+rng.IntN(numShops)), productID(1+rng.IntN(numProducts))
	var err error
	switch rng.IntN(4) {
	case 0:
		_, err = c.add(ctx, product{Shop: shop, Category: "tea", Name: "new", Cents: rng.IntN(2000)})
	case 1:
		err = c.setPrice(ctx, id, rng.IntN(2000))
	case 2:
		err = c.move(ctx, id, shop)
	case 3:
		err = c.discount(ctx, shop, "tea", 1)
	}

	switch {
	case err == nil:
		l.succeeded.Add(1)
	case timeout < time.Minute:
		l.gaveUp.Add(1)
	case !isDeadlock(err): // two discounts can lock their rows in different orders
		assert.NoError(l.t, err)
	}
}

func isDeadlock(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Code == "40P01"
}

// read caches a page and a product, so that there are values that can go stale.
func (l *catalogLoad) read(c *catalog, rng *rand.Rand) {
	_, err := c.pages.Get(context.Background(), shopID(1+rng.IntN(numShops)), testQueries[rng.IntN(len(testQueries))])
	assert.NoError(l.t, err)
	_, err = c.products.Get(context.Background(), productID(1+rng.IntN(numProducts)))
	assert.NoError(l.t, err)
}
