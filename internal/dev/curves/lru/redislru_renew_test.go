package lru

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
)

const (
	fleetSize = 30

	// The fleet's Redis can run 2,000 commands per second, of which idle processes use about 10%.
	fleetCommandTime = 500 * time.Microsecond
	fleetCapacity    = 1800

	stallStart  = time.Second
	stallLength = time.Second

	// Up to busyLoad, failures must end within stallRecovery of the stall's end.
	busyLoad      = 0.7
	stallRecovery = 3 * time.Second
)

// withStall returns a program that spreads renewals over the fleet, and makes Redis stall once. The keys need not
// exist, because a renewal costs the same either way.
func (s *servers) withStall(w *curves.World, renew func(ctx context.Context, process, key int) error) curves.Program {
	time.AfterFunc(stallStart, func() { s.throttle.occupy(stallLength) })
	stallEnd := time.Now().Add(stallStart + stallLength)
	var lastFailure atomic.Int64 // relative to stallEnd
	return curves.Program{
		Request: func(ctx context.Context, i int) error {
			err := renew(ctx, i%fleetSize, i)
			if err != nil {
				lastFailure.Store(int64(time.Since(stallEnd)))
			}
			return err
		},
		Promise: func() error {
			if d := time.Duration(lastFailure.Load()); w.Load <= busyLoad && d > stallRecovery {
				return fmt.Errorf("a request failed %v after the stall, want recovery within %v", d, stallRecovery)
			}
			return nil
		},
	}
}

func (s *servers) renewProgram(t *testing.T, w *curves.World) curves.Program {
	s.startThrottled(t, w, fleetCommandTime)
	var fleet [fleetSize]*redislru.Shared[int, int]
	for i := range fleet {
		fleet[i] = openShared(t, w)
	}
	return s.withStall(w, func(ctx context.Context, process, key int) error {
		_, err := fleet[process].Renew(ctx, key, 0)
		return err
	})
}

// renewBaseline sends an EXPIRE per request.
func (s *servers) renewBaseline(t *testing.T, w *curves.World) curves.Program {
	s.startThrottled(t, w, fleetCommandTime)
	var fleet [fleetSize]*redis.Client
	for i := range fleet {
		fleet[i] = defaultClient(t, w)
	}
	return s.withStall(w, func(ctx context.Context, process, key int) error {
		return fleet[process].Expire(ctx, strconv.Itoa(key), time.Hour).Err()
	})
}

// Every process reads every invalidation. If failed renewals were broadcast, they would keep Redis saturated, and
// nearly all requests after the stall would fail, even at half the capacity.
func TestSharedRenewalsAfterStall(t *testing.T) {
	const backlog = "batching lets more calls reach a stalled Redis, which must still run them, and each process keeps an XREAD in flight"
	s := &servers{relay: startRelay(t)}
	curves.Check(t, curves.Curve{
		Distkit:  s.renewProgram,
		Plain:    s.renewBaseline,
		Capacity: fleetCapacity,
		Distance: ms,
		Deadline: 250 * ms, // the default for WithTimeout
		Duration: 12 * time.Second,
		Recovery: 15 * time.Second,
		Gate:     []float64{busyLoad},
		Long:     true,
		Except:   curves.Exception{Reason: backlog, Until: 0.9, Failed: 0.2, Work: 2 * fleetSize},
	})
}
