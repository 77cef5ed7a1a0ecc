package cache

import (
	"bytes"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// longestProbe returns the maximum number of groups that a lookup must skip to find an entry in c.
func longestProbe(c *Cache[uint64, uint64]) (longest int) {
	t := &c.table
	c.migrate(noLimit)
	c.walk(Forward, func(i uint32) bool {
		_, g, _ := t.locate(c.hashOf(i), i)
		probes := 0
		for at := t.start(t.spread(c.hashOf(i))); t.At(at) != g; at = t.next(at) {
			probes++
		}
		longest = max(longest, probes)
		return true
	})
	return longest
}

// restore copies the entries of from into c by way of a snapshot, and returns c.
func restore(t *testing.T, from, c *Cache[uint64, uint64]) *Cache[uint64, uint64] {
	var encoded bytes.Buffer
	_, err := from.WriteTo(&encoded)
	require.NoError(t, err)
	enc, _, err := ReadEncoding[uint64, uint64](&encoded, 0, false)
	require.NoError(t, err)
	require.NoError(t, c.Restore(enc))
	return c
}

// collidingKeys returns n keys whose home group is group 0 in any table of up to 512 groups.
// indexHash must return the hash that the table uses for a key.
func collidingKeys(n int, first uint64, indexHash func(uint64) uint64) []uint64 {
	keys := make([]uint64, 0, n)
	for k := first; len(keys) < n; k++ {
		if indexHash(k)>>23 == 0 {
			keys = append(keys, k)
		}
	}
	return keys
}

// An attacker who knows the cache's hashes can force long probe sequences only once. The table then
// mixes a secret into the hashes, which spreads the keys out.
func TestCollidingKeysAreSpread(t *testing.T) {
	testkit.NotUnderRace(t)
	for _, p := range policies {
		t.Run(p.String(), func(t *testing.T) {
			c := newCache[uint64, uint64](2000, p)
			keys := collidingKeys(2000, 0, func(k uint64) uint64 { return c.Hash(k) & (1<<32 - 1) })
			hashes := make([]uint64, len(keys))
			for i, k := range keys {
				hashes[i] = c.Hash(k)
				c.Set(k, uint64(i))
				if i < groupSize*maxProbes {
					require.Zero(t, c.table.secret)
				}
				if i == groupSize*maxProbes {
					require.Equal(t, maxProbes, longestProbe(c))
				}
			}
			require.NotZero(t, c.table.secret)
			assert.Less(t, longestProbe(c), maxProbes/2)
			assert.Equal(t, 2000, c.Len())
			check(t, c)
			for i, k := range keys {
				require.Equal(t, hashes[i], c.Hash(k), "hashes must stay valid across a rekey")
				v, ok := c.GetHashed(hashes[i], k)
				require.True(t, ok)
				require.Equal(t, uint64(i), v)
				_, ok = c.Peek(c.Hash(k+1<<60), k+1<<60)
				require.False(t, ok)
			}

			d := restore(t, c, newCache[uint64, uint64](2000, p))
			assert.Equal(t, keysOf(c), keysOf(d))
			assert.Zero(t, d.table.secret, "the keys should not collide in a new cache")
			restore(t, c, c)
			assert.Equal(t, keysOf(d), keysOf(c))
			require.NoError(t, c.Resize(700))
			for _, k := range keys[:500] {
				c.Delete(k)
			}
			require.NoError(t, c.Resize(3000))
			for i, k := range keys {
				c.SetHashed(hashes[i], k, uint64(len(keys)+i))
			}
			assert.Equal(t, 2000, c.Len())
			assert.Less(t, longestProbe(c), maxProbes/2)
			check(t, c)
			c.Clear()
			check(t, c)
			for i, k := range keys {
				c.Set(k, uint64(i))
			}
			assert.Less(t, longestProbe(c), maxProbes/2)
			check(t, c)
		})
	}
}

// An attacker who learns each secret can force the table to rekey repeatedly, but not on every Set.
func TestRekeyIsRateLimited(t *testing.T) {
	testkit.NotUnderRace(t)
	c := newCache[uint64, uint64](3000, LRU)
	r := rand.New(rand.NewPCG(1, 1))
	rekeys, at, first := 0, 0, r.Uint64()
	for i := range testkit.Cases(t, 6000) {
		k := collidingKeys(1, first, func(k uint64) uint64 { return uint64(c.table.spread(c.IndexHash(k))) })[0]
		first = k + 1
		before := c.table.secret
		c.Set(k, uint64(i))
		if c.table.secret == before {
			continue
		}
		rekeys++
		if rekeys > 1 {
			require.GreaterOrEqual(t, i-at, c.Len()/5, "secret %d", rekeys)
		}
		at = i
	}
	assert.Greater(t, rekeys, 4)
	check(t, c)
}

// Long probe sequences that occur by chance in a nearly full table must not trigger a rekey.
func TestNoRekeyOnRandomCollisions(t *testing.T) {
	testkit.NotUnderRace(t)
	c := newCache[uint64, uint64](1<<17, LRU)
	for i := range uint64(1 << 18) {
		c.Set(i, i)
	}
	assert.Zero(t, c.table.secret)
	assert.Less(t, longestProbe(c), maxProbes)
}

// If a custom hasher returns the same hash for every key, rekeying cannot help. Lookups degrade to
// a linear scan but remain correct.
func TestConstantHasher(t *testing.T) {
	testkit.NotUnderRace(t)
	for _, p := range []Policy{LRU, S3FIFO} {
		c := new(Cache[uint64, uint64])
		config := newConfig[uint64, uint64](1500, p, 0)
		config.Hasher = func(uint64) uint64 { return 7 }
		c.Init(config)
		for i := range uint64(2000) {
			c.Set(i, i)
		}
		assert.Zero(t, c.table.secret)
		assert.Less(t, longestProbe(c), 1500/groupSize+1)
		assert.Equal(t, 1500, c.Len())
		check(t, c)
	}
}

// Lock-free readers must find every key while the table is being rebuilt.
func TestConcurrentSpreadsCollidingKeys(t *testing.T) {
	for _, p := range []Policy{LRU, S3FIFO, Adaptive} {
		c := newSharded[uint64, uint64](3000, p, 2)
		keys := collidingKeys(2500, 0, func(k uint64) uint64 { return c.Hash(k) & (1<<32 - 1) })
		var stored atomic.Int64
		runParallel(3, func(g int, r *rand.Rand) {
			if g == 0 {
				for i, k := range keys {
					set(c, k, k)
					stored.Store(int64(i) + 1)
				}
				return
			}
			for n := int64(0); n < int64(len(keys)); n = stored.Load() {
				if n > 0 {
					k := keys[r.Int64N(n)]
					if v, ok := c.Get(k); !ok || v != k {
						t.Errorf("%v: key %d has value %d, %v", p, k, v, ok)
						return
					}
				}
			}
		})
		for k := range c.shards {
			core := c.shards[k].cache
			assert.NotZero(t, core.table.secret)
			assert.Less(t, longestProbe(core), maxProbes/2)
		}
		check(t, c)
		var encoded bytes.Buffer
		_, err := PlainCopier(c).WriteTo(&encoded)
		require.NoError(t, err)
		read, _, err := ReadEncoding[uint64, uint64](&encoded, 0, false)
		require.NoError(t, err)
		require.NoError(t, PlainCopier(c).Restore(read))
		snap := new(Cache[uint64, uint64])
		PlainCopier(c).Snapshot(snap, Stats{})
		assert.ElementsMatch(t, keys, keysOf(snap))
		check(t, c)
		check(t, snap)
	}
}

// A large table migrates to its replacement incrementally, and lookups keep working during the
// migration.
func TestIncrementalRebuild(t *testing.T) {
	t.Run("steps", func(t *testing.T) {
		c := newCache[uint64, uint64](3000, LRU)
		migrating := 0
		for i := range uint64(20_000) {
			c.Set(i, i)
			if c.table.old == nil {
				continue
			}
			migrating++
			for k := i - min(i, 2999); k <= i; k += 100 {
				v, ok := c.Peek(c.Hash(k), k)
				require.True(t, ok)
				require.Equal(t, k, v)
			}
		}
		assert.Greater(t, migrating, 30)
		check(t, c)
	})
	t.Run("readers", func(t *testing.T) {
		c := newSharded[uint64, uint64](1<<14, Adaptive, 1)
		var stored atomic.Int64
		runParallel(3, func(g int, r *rand.Rand) {
			for i := range int64(1 << 14) {
				if g == 0 {
					set(c, uint64(i), uint64(i))
					stored.Store(i + 1)
				} else if n := stored.Load(); n > 0 {
					k := uint64(r.Int64N(n))
					if v, ok := c.Get(k); !ok || v != k {
						t.Errorf("key %d has value %d, %v", k, v, ok)
						return
					}
				}
			}
		})
		check(t, c)
	})
}
