package redislru

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A load is canceled when its only caller gives up. With context.WithoutCancel, it finishes and is cached,
// even after its L2 lease has expired.
func TestLoadSlowerThanCallers(t *testing.T) {
	t.Parallel()
	const lease = 20 * time.Millisecond
	for level, opts := range map[string][]Option{"local": nil, "L2": {withL2, WithLease(lease)}} {
		t.Run(level, func(t *testing.T) {
			t.Parallel()
			var loads atomic.Int64
			started := make(chan context.Context, 3)
			queryDone := make(chan struct{})
			query := func(ctx context.Context, _ string) (string, error) {
				loads.Add(1)
				started <- ctx
				select {
				case <-queryDone:
					return "value", nil
				case <-ctx.Done():
					return "", ctx.Err()
				}
			}
			c := open(t, startRedis(t).client(), lru.ReadOnly(query), opts...)
			// abandon calls Get with wrap(ctx), and cancels ctx once the load has started.
			abandon := func(wrap func(context.Context) context.Context) (load context.Context, result chan error) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				result = make(chan error, 1)
				go func() {
					_, err := c.Get(wrap(ctx), "k")
					result <- err
				}()
				return <-started, result
			}

			load, result := abandon(func(ctx context.Context) context.Context { return ctx })
			require.ErrorIs(t, <-result, context.Canceled)
			eventually(t, "the load is canceled", func() bool { return load.Err() != nil })

			_, result = abandon(context.WithoutCancel)
			time.Sleep(2 * lease)
			close(queryDone)
			require.NoError(t, <-result)
			assert.Equal(t, "value", get(t, c, "k"))
			assert.EqualValues(t, 2, loads.Load())
		})
	}
}
