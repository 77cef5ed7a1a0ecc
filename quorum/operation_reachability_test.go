package quorum_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// callWithTimeout leaves behind a stopped timer that refers to ctx, as most clients do.
func callWithTimeout(ctx context.Context, _ []byte) error {
	_, cancel := context.WithTimeout(ctx, 2*time.Second)
	cancel()
	return nil
}

// readValue reads from replicas that all have the value, but are never considered up to date.
func readValue(ctx context.Context, c *quorum.Coordinator, value []byte) error {
	_, err := quorum.Read(ctx, c, abc, quorum.Op[[]byte]{
		Call:   func(ctx context.Context, _ quorum.Target) ([]byte, error) { return value, callWithTimeout(ctx, nil) },
		Merge:  func(a, _ []byte) []byte { return a },
		Same:   func(_, _ []byte) bool { return false },
		Repair: func(ctx context.Context, _ quorum.Target, v []byte) error { return callWithTimeout(ctx, v) },
	})
	return err
}

func TestStoppedTimersReleaseValues(t *testing.T) {
	for _, tc := range []struct {
		name string
		r    int
		opts []quorum.Option
		use  func(ctx context.Context, c *quorum.Coordinator, value []byte) error
	}{
		{"single-replica read", 1, nil, readValue},
		{"async repair", 2, []quorum.Option{quorum.WithRepair(quorum.RepairAsync)}, readValue},
		{"blocking repair", 2, []quorum.Option{quorum.WithRepair(quorum.RepairBlocking)}, readValue},
		{"Write", 2, nil, func(ctx context.Context, c *quorum.Coordinator, value []byte) error {
			_, err := quorum.Write(ctx, c, abc, quorum.WriteOp{
				Call: func(ctx context.Context, _ quorum.Target) error { return callWithTimeout(ctx, value) },
			})
			return err
		}},
		{"WriteBatch", 2, nil, func(ctx context.Context, c *quorum.Coordinator, value []byte) error {
			prefs := func(int, []string) []string { return abc }
			call := func(ctx context.Context, _ string, _ []int) error { return callWithTimeout(ctx, value) }
			return quorum.WriteBatch(ctx, c, 1, prefs, call)[0]
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			testkit.BusyTimers(t)
			c := newCoordinator(t, 3, tc.r, 2, tc.opts...)
			var values testkit.Values
			for range 20 {
				require.NoError(t, tc.use(t.Context(), c, values.New()))
			}
			require.NoError(t, c.Close(t.Context()))
			assert.Zero(t, values.Reachable())
		})
	}
}

// The first owner hangs, so each value comes from a backup read.
func TestBackupReadReleasesValue(t *testing.T) {
	testkit.BusyTimers(t)
	c := newCoordinator(t, 3, 1, 2)
	var values testkit.Values
	op := quorum.Op[[]byte]{Call: func(ctx context.Context, target quorum.Target) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
		if target.Node == abc[0] {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		time.Sleep(5 * time.Millisecond) // so that the calls' timers overlap
		return values.New(), nil
	}}
	var reads sync.WaitGroup
	for range 20 {
		reads.Go(func() {
			_, err := quorum.Read(t.Context(), c, abc, op)
			assert.NoError(t, err)
		})
	}
	reads.Wait()
	require.NoError(t, c.Close(t.Context()))
	assert.Zero(t, values.Reachable())
}
