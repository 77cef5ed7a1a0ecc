package lru

import (
	"context"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/require"
)

func TestGetOrLoad(t *testing.T) {
	curves.Check(t, curves.Curve{
		Distkit: func(t *testing.T, w *curves.World) curves.Program {
			db := newDatabase(t, w)
			c, err := lru.NewConcurrent[int, int](200_000)
			require.NoError(t, err)
			return curves.Program{Request: func(ctx context.Context, i int) error {
				_, err := c.GetOrLoad(ctx, i, db.Load)
				return err
			}}
		},
		Plain:    queryDirectly,
		Capacity: capacity,
		Deadline: 500 * ms,
		Duration: 12 * time.Second,
		Recovery: time.Second,
	})
}

// batchDatabase loads any number of keys with one query.
type batchDatabase struct{ database }

func (db batchDatabase) LoadAll(ctx context.Context, keys []int) (map[int]int, error) {
	if err := db.exec(ctx); err != nil {
		return nil, err
	}
	rows := map[int]int{}
	for _, key := range keys {
		rows[key] = key
	}
	return rows, nil
}

// Each request reads four new keys.
func TestGetMany(t *testing.T) {
	curves.Check(t, curves.Curve{
		Distkit: func(t *testing.T, w *curves.World) curves.Program {
			c, err := lru.NewBacked(200_000, batchDatabase{newDatabase(t, w)}, lru.Backing[int]{})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, c.Close(context.Background())) })
			return curves.Program{Request: func(ctx context.Context, i int) error {
				_, err := c.GetMany(ctx, []int{4 * i, 4*i + 1, 4*i + 2, 4*i + 3})
				return err
			}}
		},
		Plain:    queryDirectly,
		Capacity: capacity,
		Deadline: 500 * ms,
		Duration: 12 * time.Second,
		Recovery: time.Second,
	})
}
