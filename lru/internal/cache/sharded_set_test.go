package cache

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/stretchr/testify/require"
)

// stateOf describes the entries of sc in policy order, followed by its counters.
func stateOf(sc *Sharded[int, int]) (state []string) {
	for key, value := range sc.All(Forward) {
		ttl, _ := sc.TTL(Time{}, key)
		state = append(state, fmt.Sprint(key, value, ttl))
	}
	s := &sc.shards[0]
	return append(state, fmt.Sprint(sc.Stats(), sc.Len(), s.changes, s.untilRebalance))
}

// Two caches receive the same calls, with the fast path disabled in one of them. Each has a single
// shard, because eviction picks among other shards at random.
func TestSetFastPathMatchesGeneralPath(t *testing.T) {
	for _, p := range policies {
		for name, ttls := range map[string]TTLOptions[int, int]{
			"plain":   {},
			"TTL":     {TTL: time.Minute},
			"sliding": {TTL: time.Minute, Sliding: true},
		} {
			t.Run(p.String()+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { compareBothPaths(t, p, ttls) })
			})
		}
	}
}

func compareBothPaths(t *testing.T, p Policy, ttls TTLOptions[int, int]) {
	calls := testkit.Size(t, 1000, 3000)
	var fast, general Sharded[int, int]
	for _, sc := range []*Sharded[int, int]{&fast, &general} {
		config := newConfig[int, int](40, p, 1)
		config.TTLOptions = ttls
		config.Stats = true
		sc.Init(config)
		sc.Seed(1, func(key int) uint64 { return hash64.Mix(uint64(key), 1) })
	}
	require.True(t, fast.simple)
	general.simple = false

	r := rand.New(rand.NewPCG(uint64(p), 1))
	compareEvery := testkit.Size(t, 20, 4)
	for call := range calls {
		key, choice := r.IntN(100), r.IntN(100)
		var ttl time.Duration
		if call > calls/2 && r.IntN(4) == 0 { // use explicit TTLs only in the second half, so that a plain cache starts without deadlines
			ttl = time.Duration(r.IntN(100)-10) * time.Second
		}
		for _, sc := range []*Sharded[int, int]{&fast, &general} {
			switch {
			case choice < 70:
				require.True(t, sc.Set(Time{}, sc.Hash(key), key, call, ttl))
			case choice < 93:
				sc.Get(key)
			case choice < 99:
				sc.Delete(key)
			default:
				require.NoError(t, sc.Resize(1+key))
			}
		}
		time.Sleep(time.Duration(r.IntN(500)) * time.Millisecond)
		if call%20 == 0 || !testkit.Slow() && call%compareEvery == 0 {
			require.Equal(t, stateOf(&general), stateOf(&fast), "call %d", call)
			check(t, &fast)
		}
	}
}

// A value smaller than a word may share that word with the key, so overwriting the value must leave
// the key intact.
func TestOverwritePreservesKey(t *testing.T) {
	checkOverwrite(t, int32(-1), int16(1), int16(2))
	checkOverwrite(t, "key", [3]byte{1}, [3]byte{2, 3, 4})
	checkOverwrite(t, int8(-1), "first", "second")
	checkOverwrite(t, [3]int32{1, 2, 3}, [2]any{1}, [2]any{"a", 2})
	checkOverwrite(t, "key", struct{}{}, struct{}{})
}

func checkOverwrite[K, V comparable](t *testing.T, key K, first, second V) {
	sc := newSharded[K, V](10, Adaptive, 1)
	set(sc, key, first)
	set(sc, key, second)
	value, ok := sc.Get(key)
	require.True(t, ok)
	require.Equal(t, second, value)
	check(t, sc)
}
