//go:build unix

package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
)

// counters is a store as users often first write it, with unparsed IDs. The types below add careless
// LoadAll methods.
type counters struct {
	lru.Store[string, int]
	pool *pgxpool.Pool
}

func (s counters) Load(ctx context.Context, id string) (n int, err error) {
	err = s.pool.QueryRow(ctx, "SELECT n FROM counters WHERE id = $1", id).Scan(&n)
	if errors.Is(err, pgx.ErrNoRows) {
		err = lru.ErrNotFound
	}
	return n, err
}

func (s counters) Save(ctx context.Context, id string, n int) error {
	_, err := s.pool.Exec(ctx, "INSERT INTO counters VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET n = $2", id, n)
	return err
}

// loopingCounters returns the first error from Load, even ErrNotFound.
type loopingCounters struct{ counters }

func (s loopingCounters) LoadAll(ctx context.Context, ids []string) (map[string]int, error) {
	found := map[string]int{}
	for _, id := range ids {
		n, err := s.Load(ctx, id)
		if err != nil {
			return nil, err
		}
		found[id] = n
	}
	return found, nil
}

// respellingCounters indexes its result by the database's spelling of each ID.
type respellingCounters struct{ counters }

func (s respellingCounters) LoadAll(ctx context.Context, ids []string) (map[string]int, error) {
	found := map[string]int{}
	var id string
	var n int
	rows, _ := s.pool.Query(ctx, "SELECT id, n FROM counters WHERE id = ANY($1)", ids) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&id, &n}, func() error {
		found[id] = n
		return nil
	})
	return found, err
}

// One of 101 keys is missing. The others must not be cached as missing too.
func TestCarelessLoadAll(t *testing.T) {
	s := sharedServer(t)
	looping := func(c counters) lru.Store[string, int] { return loopingCounters{c} }
	respelling := func(c counters) lru.Store[string, int] { return respellingCounters{c} }
	for _, c := range []struct {
		name, idType, idFormat string
		store                  func(counters) lru.Store[string, int]
	}{
		{"loop over Load", "text", "id%d", looping},
		{"uppercase UUID", "uuid", "7D444840-9DC0-11D1-B245-5FFDCE74F%03d", respelling},
		{"padded CHAR", "char(8)", "id%d", respelling},
	} {
		t.Run(c.name, func(t *testing.T) {
			db := s.newDatabase(t)
			db.exec("CREATE TABLE counters (id " + c.idType + " PRIMARY KEY, n int)")
			var ids []string
			want := map[string]int{}
			for i := range 100 {
				id := fmt.Sprintf(c.idFormat, i)
				db.exec("INSERT INTO counters VALUES ($1, 100)", id)
				ids = append(ids, id)
				want[id] = 100
			}
			ids = slices.Insert(ids, 50, fmt.Sprintf(c.idFormat, 999))

			cache := must(lru.NewBacked(1000, c.store(counters{pool: db.pool(2)}), lru.Backing[string]{NegativeTTL: time.Hour}))
			assert.Equal(t, want, must(cache.GetMany(t.Context(), ids)))
			assert.Equal(t, 100, must(cache.Get(t.Context(), ids[7])))
			assert.NoError(t, cache.Close(t.Context()))
		})
	}
}
