package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redis/go-redis/v9"
)

// This example uses acquire, transact and requestTimeout from example_enrollment_test.go.

const catalogSchema = `
	CREATE TABLE products (
		id       bigserial PRIMARY KEY,
		shop     bigint NOT NULL,
		category text NOT NULL,
		name     text NOT NULL,
		cents    int NOT NULL CHECK (cents >= 0)
	);
	CREATE INDEX ON products (shop, cents, id)`

const (
	pageSize   = 20
	catalogTTL = 5 * time.Minute // bounds staleness if an invalidation is lost
)

type (
	shopID    int64
	productID int64
)

type product struct {
	ID       productID
	Shop     shopID
	Category string
	Name     string
	Cents    int
}

// query selects one page of a shop's products. It holds every parameter that affects the result.
type query struct {
	Category string // empty for all categories
	MaxCents int    // zero for any price
	Page     int    // starts at 1
}

// cache has the methods that lru's and redislru's caches share, apart from Get.
type cache[K any] interface {
	UpdateStoreMany(ctx context.Context, f func(ctx context.Context, willChange func(...K)) error) error
	Flush(ctx context.Context) error
	Close(ctx context.Context) error
}

// catalog caches products by ID, and pages by shop and query. Changing one product can shift every page
// of its shop, so the shop is the group that a write invalidates.
type catalog struct {
	db       *pgxpool.Pool
	products interface {
		cache[productID]
		Get(context.Context, productID) (product, error)
	}
	pages interface {
		cache[shopID]
		Get(context.Context, shopID, query) ([]product, error)
	}
}

// newMemoryCatalog returns a catalog for a service that runs as a single process.
func newMemoryCatalog(db *pgxpool.Pool) (*catalog, error) {
	c := &catalog{db: db}
	ttl := lru.WithTTL(catalogTTL)
	var err error
	c.products, err = lru.NewBacked(100_000, lru.ReadOnly(c.loadProduct), lru.Backing[productID]{NegativeTTL: catalogTTL}, ttl)
	if err != nil {
		return nil, err
	}
	c.pages, err = lru.NewGrouped(10_000, c.loadPage, lru.Backing[shopID]{}, ttl)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// newRedisCatalog returns a catalog whose writes invalidate the caches of every process. To share the
// cached values too, pass redislru.WithSecondLevel.
func newRedisCatalog(db *pgxpool.Pool, client redis.UniversalClient, opts ...redislru.Option) (*catalog, error) {
	c := &catalog{db: db}
	opts = append([]redislru.Option{redislru.WithTTL(catalogTTL), redislru.WithNegativeTTL(catalogTTL)}, opts...)
	var err error
	c.products, err = redislru.New(client, "products", 100_000, lru.ReadOnly(c.loadProduct), opts...)
	if err != nil {
		return nil, err
	}
	c.pages, err = redislru.NewGrouped(client, "pages", 10_000, c.loadPage, opts...)
	if err != nil {
		return nil, errors.Join(err, c.products.Close(context.Background()))
	}
	return c, nil
}

// shutdown sends any pending invalidations, and closes the caches.
func (c *catalog) shutdown() error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return errors.Join(c.products.Flush(ctx), c.pages.Flush(ctx), c.products.Close(ctx), c.pages.Close(ctx))
}

// loadProduct returns one product, or lru.ErrNotFound.
func (c *catalog) loadProduct(ctx context.Context, id productID) (product, error) {
	conn, err := acquire(ctx, c.db)
	if err != nil {
		return product{}, err
	}
	defer conn.Release()

	rows, _ := conn.Query(ctx, `
		SELECT id, shop, category, name, cents FROM products
		WHERE id = $1`,
		id)
	p, err := pgx.CollectOneRow(rows, pgx.RowToStructByName[product]) // also returns Query's error
	if errors.Is(err, pgx.ErrNoRows) {
		return product{}, lru.ErrNotFound
	}
	return p, err
}

// loadPage returns one page of a shop's products, cheapest first.
func (c *catalog) loadPage(ctx context.Context, shop shopID, q query) ([]product, error) {
	conn, err := acquire(ctx, c.db)
	if err != nil {
		return nil, err
	}
	defer conn.Release()

	rows, _ := conn.Query(ctx, `
		SELECT id, shop, category, name, cents FROM products
		WHERE shop = $1 AND ($2 = '' OR category = $2) AND ($3 = 0 OR cents <= $3)
		ORDER BY cents, id
		LIMIT $4 OFFSET $5`,
		shop, q.Category, q.MaxCents, pageSize, (q.Page-1)*pageSize)
	return pgx.CollectRows(rows, pgx.RowToStructByName[product]) // also returns Query's error
}

// changeFunc reports that a transaction changes a shop's pages and the given products.
type changeFunc func(shop shopID, ids ...productID)

// write runs f in a transaction, then invalidates what f reported in both caches. The commit follows f,
// so the keys are known even if the commit returns an error and still takes effect.
func (c *catalog) write(ctx context.Context, f func(tx pgx.Tx, willChange changeFunc) error) error {
	return c.products.UpdateStoreMany(ctx, func(ctx context.Context, productsWillChange func(...productID)) error {
		return c.pages.UpdateStoreMany(ctx, func(ctx context.Context, shopsWillChange func(...shopID)) error {
			willChange := func(shop shopID, ids ...productID) {
				shopsWillChange(shop)
				productsWillChange(ids...)
			}
			return transact(ctx, c.db, func(tx pgx.Tx) error { return f(tx, willChange) })
		})
	})
}

// add creates a product, and returns its generated ID.
func (c *catalog) add(ctx context.Context, p product) (productID, error) {
	var id productID
	err := c.write(ctx, func(tx pgx.Tx, willChange changeFunc) error {
		err := tx.QueryRow(ctx, `
			INSERT INTO products (shop, category, name, cents)
			VALUES ($1, $2, $3, $4)
			RETURNING id`,
			p.Shop, p.Category, p.Name, p.Cents).Scan(&id)
		if err != nil {
			return err
		}
		willChange(p.Shop, id) // the new ID may be cached as not found
		return nil
	})
	return id, err
}

// setPrice changes a product's price. It returns pgx.ErrNoRows if the product does not exist.
func (c *catalog) setPrice(ctx context.Context, id productID, cents int) error {
	return c.write(ctx, func(tx pgx.Tx, willChange changeFunc) error {
		var shop shopID // from the table, because a cached product may have moved
		err := tx.QueryRow(ctx, `
			UPDATE products SET cents = $2
			WHERE id = $1
			RETURNING shop`,
			id, cents).Scan(&shop)
		if err != nil {
			return err
		}
		willChange(shop, id)
		return nil
	})
}

// move transfers a product to another shop, which changes the pages of both shops.
func (c *catalog) move(ctx context.Context, id productID, to shopID) error {
	return c.write(ctx, func(tx pgx.Tx, willChange changeFunc) error {
		// Lock the row, or a concurrent move could change its shop after this read.
		var from shopID
		err := tx.QueryRow(ctx, "SELECT shop FROM products WHERE id = $1 FOR UPDATE", id).Scan(&from)
		if err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, "UPDATE products SET shop = $2 WHERE id = $1", id, to); err != nil {
			return err
		}
		willChange(from, id)
		willChange(to, id)
		return nil
	})
}

// discount lowers every price in one of a shop's categories. Retrying it can apply the discount twice.
func (c *catalog) discount(ctx context.Context, shop shopID, category string, percent int) error {
	return c.write(ctx, func(tx pgx.Tx, willChange changeFunc) error {
		rows, _ := tx.Query(ctx, `
			UPDATE products SET cents = round(cents * (1 - $3 / 100.0))
			WHERE shop = $1 AND category = $2
			RETURNING id`,
			shop, category, percent)
		ids, err := pgx.CollectRows(rows, pgx.RowTo[productID]) // also returns Query's error
		if err != nil || len(ids) == 0 {
			return err // nothing changed, so the shop stays cached
		}
		willChange(shop, ids...)
		return nil
	})
}

// Cache products and filtered, paginated lists of them. To run several processes, replace
// newMemoryCatalog with newRedisCatalog.
func Example_catalog() {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()

	db, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL")) // an empty database
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec(ctx, catalogSchema); err != nil {
		log.Fatal(err)
	}
	c, err := newMemoryCatalog(db)
	if err != nil {
		log.Fatal(err)
	}

	const downtown, airport shopID = 1, 2
	printCheapTea := func(label string, shop shopID) {
		page, err := c.pages.Get(ctx, shop, query{Category: "tea", MaxCents: 1000, Page: 1})
		if err != nil {
			log.Fatal(err)
		}
		fmt.Print(label, ":")
		for _, p := range page {
			fmt.Print(" ", p.Name, "=", p.Cents)
		}
		fmt.Println()
	}

	if _, err := c.add(ctx, product{Shop: downtown, Category: "tea", Name: "assam", Cents: 800}); err != nil {
		log.Fatal(err)
	}
	sencha, err := c.add(ctx, product{Shop: downtown, Category: "tea", Name: "sencha", Cents: 1200})
	if err != nil {
		log.Fatal(err)
	}
	printCheapTea("downtown", downtown) // assam=800

	if err := c.discount(ctx, downtown, "tea", 25); err != nil {
		log.Fatal(err)
	}
	printCheapTea("downtown after the discount", downtown) // assam=600 sencha=900

	if err := c.move(ctx, sencha, airport); err != nil {
		log.Fatal(err)
	}
	printCheapTea("downtown after the move", downtown) // assam=600
	printCheapTea("airport after the move", airport)   // sencha=900

	if err := c.setPrice(ctx, sencha, 1500); err != nil {
		log.Fatal(err)
	}
	p, err := c.products.Get(ctx, sencha)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("new price of sencha:", p.Cents) // 1500

	if err := c.shutdown(); err != nil {
		log.Fatal(err)
	}
}
