package redislimit_test

import (
	"fmt"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Concurrent clients with the documented ACL must share the limit exactly, also with refunds.
func TestRollingCluster(t *testing.T) {
	parallelUnlessShort(t)
	admin, nodes := startCluster(t)
	for _, s := range nodes {
		s.do(t, slotsACL+" +zrange")
	}
	var kept [12]atomic.Int64
	var wg sync.WaitGroup
	for range 4 {
		c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: admin.Options().Addrs, Username: "limiter", Password: "PASSWORD"})
		t.Cleanup(func() { c.Close() })
		l := newRolling(t, c, []ratelimit.Limit{ratelimit.PerHour(50), ratelimit.PerDay(60)}, redislimit.WithoutDenyCache())
		for worker := range 4 {
			wg.Go(func() {
				for i := range 30 * len(kept) {
					key := fmt.Sprint("{", i%len(kept))
					charged := l.Now()
					r, err := l.Decide(ctx, key, 2)
					assert.NoError(t, err)
					if r.Allowed && worker == 0 && i < 3*len(kept) {
						assert.NoError(t, l.RefundCharge(ctx, key, 2, charged))
					} else if r.Allowed {
						kept[i%len(kept)].Add(2)
					}
				}
			})
		}
	}
	wg.Wait()
	for i := range kept {
		assert.EqualValues(t, 50, kept[i].Load())
	}
}

// firstSlot is a prefix whose keys are in slot 0, which starts on the first node.
const firstSlot = "{06S}"

// While a slot is migrating, Redis fails any command in a script whose key has just become empty.
// A refund must neither empty the log temporarily, nor read it after removing the last entry.
func TestRollingClusterRefundWhileSlotMigrates(t *testing.T) {
	parallelUnlessShort(t)
	c, nodes := startCluster(t)
	l := newRolling(t, c, []ratelimit.Limit{ratelimit.PerHour(1000)}, redislimit.WithPrefix(firstSlot))
	for _, calls := range []int64{1, 10, 200} {
		for _, refund := range []int64{1, 999, 1000} {
			for _, charged := range []time.Time{{}, l.Now().Add(-time.Minute)} {
				name := fmt.Sprintf("%d calls, refund of %d at %v", calls, refund, charged)
				for range calls {
					takeK(t, l, 1000/calls)
				}
				nodes[0].do(t, fmt.Sprint("CLUSTER SETSLOT 0 MIGRATING ", nodes[1].do(t, "CLUSTER MYID")))
				assert.NoError(t, l.RefundCharge(ctx, "k", refund, charged), name)
				nodes[0].do(t, "CLUSTER SETSLOT 0 STABLE")
				assert.Equal(t, refund, takeK(t, l, 0).Remaining, name)
				assert.Equal(t, refund < 1000, c.PTTL(ctx, firstSlot+"k{}rolling").Val() > 0, name)
				require.NoError(t, l.Reset(ctx, "k"))
			}
		}
	}
}

// The keys' slot moves to another node and back, while concurrent clients charge and refund.
func TestRollingClusterReshard(t *testing.T) {
	parallelUnlessShort(t)
	c, nodes := startCluster(t)
	var filler []any // keeps the slot migrating for many calls
	for i := range scaleDown(t, 1000) {
		filler = append(filler, fmt.Sprint(firstSlot, "filler ", i), "")
	}
	require.NoError(t, c.MSet(ctx, filler...).Err())
	newServer := func() *redislimit.Rolling {
		return newRolling(t, seededClient(t, nodes[2]), refundHistoryLimits, redislimit.WithPrefix(firstSlot))
	}

	h := refundHistory{keys: 20}
	stop := h.start(t, newServer(), newServer())
	for from := range 2 {
		h.wait(t, 200)
		out, err := exec.Command("redis-cli", "--cluster", "reshard", nodes[from].addr, "--cluster-yes",
			"--cluster-from", nodes[from].do(t, "CLUSTER MYID").(string), "--cluster-to", nodes[1-from].do(t, "CLUSTER MYID").(string),
			"--cluster-slots", "1", "--cluster-pipeline", "1").CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.Zero(t, nodes[from].client.DBSize(ctx).Val(), "the keys should have moved")
	}
	stop()
	h.check(t, c, firstSlot)
}
