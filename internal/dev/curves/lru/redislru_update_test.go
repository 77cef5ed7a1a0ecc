package lru

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
)

const (
	contenders = 4 // processes
	hotKey     = 0

	// Redis can run 10,000 commands per second, which conflicts can use up.
	contendedCommandTime = 100 * time.Microsecond
)

// updateProgram increments one key from all processes. The neighbor increments other keys.
func (s *servers) updateProgram(t *testing.T, w *curves.World) curves.Program {
	s.startThrottled(t, w, contendedCommandTime)
	var fleet [contenders]*redislru.Shared[int, int]
	for i := range fleet {
		fleet[i] = openShared(t, w)
	}
	increment := func(ctx context.Context, i, key int) (int, error) {
		return fleet[i%contenders].Update(ctx, key, func(n int, _ bool) (int, lru.Action) { return n + 1, lru.Put })
	}

	var applied, unknown atomic.Int64
	return curves.Program{
		Request: func(ctx context.Context, i int) error {
			_, err := increment(ctx, i, hotKey)
			if err == nil {
				applied.Add(1)
			} else if errors.Is(err, redislru.ErrUnavailable) {
				unknown.Add(1)
			}
			return err
		},
		Neighbor: func(ctx context.Context, i int) error {
			_, err := increment(ctx, i, hotKey+1+i)
			return err
		},
		Promise: func() error {
			n, err := increment(t.Context(), 0, hotKey)
			if extra := int64(n-1) - applied.Load(); err == nil && (extra < 0 || extra > unknown.Load()) {
				return fmt.Errorf("the value is %d after %d increments and %d with unknown outcomes", n-1, applied.Load(), unknown.Load())
			}
			return err
		},
	}
}

// updateBaseline repeats a WATCH transaction until it commits, as go-redis's example does.
func (s *servers) updateBaseline(t *testing.T, w *curves.World) curves.Program {
	s.startThrottled(t, w, contendedCommandTime)
	var fleet [contenders]*redis.Client
	for i := range fleet {
		fleet[i] = defaultClient(t, w)
	}
	increment := func(ctx context.Context, i, key int) error {
		name := strconv.Itoa(key)
		for {
			err := fleet[i%contenders].Watch(ctx, func(tx *redis.Tx) error {
				n, err := tx.Get(ctx, name).Int()
				if err != nil && !errors.Is(err, redis.Nil) {
					return err
				}
				_, err = tx.TxPipelined(ctx, func(pipe redis.Pipeliner) error { return pipe.Set(ctx, name, n+1, time.Hour).Err() })
				return err
			}, name)
			if !errors.Is(err, redis.TxFailedErr) {
				return err
			}
		}
	}
	return curves.Program{
		Request:  func(ctx context.Context, i int) error { return increment(ctx, i, hotKey) },
		Neighbor: func(ctx context.Context, i int) error { return increment(ctx, i, hotKey+1+i) },
	}
}

// An Update takes two round trips, so calls start to overlap at 100 per second, which is defined as a load of 1.
func TestSharedUpdatesOfOneKey(t *testing.T) {
	s := &servers{relay: startRelay(t)}
	curves.Check(t, curves.Curve{
		Distkit:  s.updateProgram,
		Plain:    s.updateBaseline,
		Capacity: 100,
		Distance: 5 * ms,
		Deadline: time.Second,
		Duration: 8 * time.Second,
		Recovery: 2 * time.Second,
		Gate:     []float64{0.9, 4},
		Long:     true,
	})
}
