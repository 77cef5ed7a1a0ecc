package smt_test

import (
	"encoding/hex"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/smt"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The root must match the one computed by github.com/celestiaorg/smt after each of 200 operations.
func TestVectors(t *testing.T) {
	text, err := os.ReadFile("testdata/roots.txt")
	require.NoError(t, err)
	m, changes := smt.New(), map[string]int{}
	for line := range strings.Lines(string(text)) {
		w := strings.Fields(line)
		if w[0] == "#" {
			continue
		}
		changes[w[0]]++
		key := must(hex.DecodeString(w[1]))
		if w[0] == "set" {
			m.Set(key, must(hex.DecodeString(w[2])))
		} else {
			require.True(t, m.Delete(key), line)
		}
		require.Equal(t, w[len(w)-1], m.Root().String(), line)
	}
	require.Equal(t, 200, changes["set"]+changes["delete"])
	require.Positive(t, changes["delete"])
}

func TestMapAgainstReference(t *testing.T) {
	testkit.NotUnderRace(t)
	for _, keys := range []int{1, 2, 3, 8, 40, 200} {
		rnd := rand.New(rand.NewPCG(uint64(keys), 1))
		var m smt.Map
		w := reference{}
		checkMap(t, w, &m)
		for range testkit.Cases(t, testkit.Size(t, 40, 150)) {
			for range 1 + rnd.IntN(3) {
				randomChange(rnd, keys, w, &m)
			}
			checkMap(t, w, &m)
		}
		for key := range maps.Clone(w) {
			require.True(t, m.Delete([]byte(key)))
			require.False(t, m.Delete([]byte(key)))
			delete(w, key)
		}
		checkMap(t, w, &m)
		assert.True(t, m.Root().IsZero())
	}
}

// The root depends only on the current keys and values, not on insertion order or deleted keys.
func TestHistoryIndependence(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 7))
	w := reference{}
	for i := range 300 {
		w[fmt.Sprint(i)] = fmt.Sprint(i * i)
	}
	want, keys := w.root(), slices.Sorted(maps.Keys(w))
	for range testkit.Cases(t, 10) {
		m := smt.New()
		rnd.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
		for i, key := range keys {
			m.Set([]byte(key), []byte("for now"))
			m.Set(fmt.Append(nil, "passing ", i), nil)
			if i%50 == 0 {
				m.Root() // leave a mix of valid and stale hashes
			}
		}
		for i, key := range keys {
			m.Set([]byte(key), []byte(w[key]))
			require.True(t, m.Delete(fmt.Append(nil, "passing ", i)))
		}
		require.Equal(t, want, m.Root())
	}
}

// Empty keys are valid, and an empty value is distinct from an absent key.
func TestEmptyKeysAndValues(t *testing.T) {
	m, w := smt.New(), reference{"": "", "a": ""}
	m.Set(nil, nil)
	m.Set([]byte("a"), []byte{})
	checkMap(t, w, m)
	root := m.Root()
	m.Set([]byte("a"), nil)
	assert.Equal(t, root, m.Root())
}

// Modifying a map or one of its snapshots must not affect any other version, including snapshots of
// snapshots.
func TestSnapshotIsolation(t *testing.T) {
	rnd := rand.New(rand.NewPCG(8, 8))
	type version struct {
		m *smt.Map
		w reference
	}
	versions := []version{{smt.New(), reference{}}}
	for range testkit.Cases(t, 400) {
		i := rnd.IntN(len(versions))
		if len(versions) < 12 && rnd.IntN(10) == 0 {
			versions = append(versions, version{versions[i].m.Snapshot(), maps.Clone(versions[i].w)})
			continue
		}
		key := fmt.Sprint("key ", rnd.IntN(60))
		switch v := versions[i]; rnd.IntN(8) {
		case 0:
			v.m.SetAll(func(yield func(key, value []byte) bool) { yield([]byte(key), []byte("bulk")) })
			v.w[key] = "bulk"
		case 1: // a StoredMap shares nodes with its source
			s := must(smt.StoreMap(v.m, pageStore{}.read))
			before := s.Root()
			randomChange(rnd, 60, v.w, v.m)
			require.Equal(t, before, s.Root())
			require.NoError(t, s.Set([]byte(key), []byte("stored")))
		default:
			randomChange(rnd, 60, v.w, v.m)
		}
		if rnd.IntN(4) == 0 {
			checkMap(t, versions[i].w, versions[i].m)
		}
	}
	for _, v := range versions {
		checkMap(t, v.w, v.m)
	}
}

// Snapshots that share nodes can be hashed and read concurrently while the original map is being
// modified.
func TestConcurrentSnapshots(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	rnd := rand.New(rand.NewPCG(9, 9))
	m, w := smt.New(), reference{}
	var wg sync.WaitGroup
	for range 30 {
		for range 150 {
			randomChange(rnd, 400, w, m)
		}
		s, root, key := m.Snapshot(), w.root(), fmt.Append(nil, "key ", rnd.IntN(400))
		value, present := w[string(key)]
		for range 3 {
			wg.Go(func() {
				p := s.Snapshot().Prove(key)
				if present {
					assert.NoError(t, p.VerifyPresent(root, key, []byte(value)))
				} else {
					assert.NoError(t, p.VerifyAbsent(root, key))
				}
				assert.Equal(t, root, s.Root())
				for range smt.Diff(s, s.Snapshot()) {
					t.Error("Diff yielded a change between identical snapshots")
				}
			})
		}
	}
	wg.Wait()
	checkMap(t, w, m)
}

// Make enough changes that Root rehashes them in parallel.
func TestParallelHashing(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	m, w := smt.New(), reference{}
	for i := range 3000 {
		w[fmt.Sprint(i)] = "v"
		m.Set(fmt.Append(nil, i), []byte("v"))
	}
	require.Equal(t, w.root(), m.Root())
}

func TestDiffAgainstReference(t *testing.T) {
	for seed := range testkit.Seeds(t, uint64(60)) {
		rnd := rand.New(rand.NewPCG(seed, 10))
		a, w := smt.New(), reference{}
		for range rnd.IntN(80) {
			randomChange(rnd, 50, w, a)
		}
		b, x := a.Snapshot(), maps.Clone(w)
		if seed%3 == 0 { // rebuild b so that it shares no nodes with a
			b = smt.New()
			for key, value := range x {
				b.Set([]byte(key), []byte(value))
			}
		}
		for range rnd.IntN(12) {
			randomChange(rnd, 50, x, b)
		}
		want := map[merkle.Hash]smt.Change{}
		for key, value := range w {
			if x[key] != value {
				want[sum([]byte(key))] = smt.Change{A: sum([]byte(value))}
			}
		}
		for key, value := range x {
			if w[key] != value {
				c := want[sum([]byte(key))]
				c.B = sum([]byte(value))
				want[sum([]byte(key))] = c
			}
		}
		for _, reversed := range []bool{false, true} {
			var before merkle.Hash
			n := 0
			seq := smt.Diff(a, b)
			if reversed {
				seq = smt.Diff(b, a)
			}
			for path, c := range seq {
				if reversed {
					c.A, c.B = c.B, c.A
				}
				require.Equal(t, want[path], c)
				require.True(t, n == 0 || before.String() < path.String(), "paths should be in ascending order")
				before = path
				n++
			}
			require.Len(t, want, n)
			for stop := range n { // check that iteration can stop at any point
				k := 0
				for range seq {
					if k == stop {
						break
					}
					k++
				}
				require.Equal(t, stop, k)
			}
		}
	}
}

// Diff must find the one changed key out of 20,000 without reading nodes that the maps share.
func TestDiffSkipsSharedNodes(t *testing.T) {
	a := smt.New()
	for i := range 20_000 {
		a.Set(fmt.Append(nil, i), nil)
	}
	b := a.Snapshot()
	b.Set([]byte("5"), []byte("new"))
	assert.NotEqual(t, a.Root(), b.Root())
	assert.Greater(t, smt.CorruptSharedNodes(a, b), 39_900)
	n := 0
	for path, c := range smt.Diff(a, b) {
		assert.Equal(t, sum([]byte("5")), path)
		assert.Equal(t, smt.Change{A: sum(), B: sum([]byte("new"))}, c)
		n++
	}
	assert.Equal(t, 1, n)
}

// Diffing against an empty map lists every key.
func TestDiffWithEmptyMap(t *testing.T) {
	m, w := smt.New(), reference{}
	for i := range 100 {
		w[fmt.Sprint(i)] = fmt.Sprint(i % 7)
		m.Set(fmt.Append(nil, i), fmt.Append(nil, i%7))
	}
	var got []leaf
	for path, c := range smt.Diff(new(smt.Map), m) {
		assert.True(t, c.A.IsZero())
		got = append(got, leaf{path, c.B})
	}
	assert.Equal(t, w.leaves(), got)
}

func TestVerifyingDoesNotAllocate(t *testing.T) {
	m := smt.New()
	for i := range 1000 {
		m.Set(fmt.Append(nil, i), nil)
	}
	root, presentKey, absentKey := m.Root(), []byte("5"), []byte("gone")
	present, absent := m.Prove(presentKey), m.Prove(absentKey)
	testkit.NoAllocs(t, "VerifyPresent", func() { _ = present.VerifyPresent(root, presentKey, nil) })
	testkit.NoAllocs(t, "VerifyAbsent", func() { _ = absent.VerifyAbsent(root, absentKey) })
	testkit.NoAllocs(t, "Root", func() { m.Root() })
	value := []byte("x")
	m.Set(presentKey, value)
	testkit.NoAllocs(t, "Set of an equal value", func() { m.Set(presentKey, value) })
	testkit.NoAllocs(t, "Set of another value", func() {
		value[0]++
		m.Set(presentKey, value)
		m.Root()
	})
	testkit.NoAllocs(t, "Get and Delete", func() {
		m.Get(presentKey)
		m.Delete(absentKey)
	})
}

func TestMemory(t *testing.T) {
	const n = 20_000
	used := testkit.LiveBytes(func() any {
		m := smt.New()
		for i := range n {
			m.Set(fmt.Append(nil, i), nil)
		}
		return m
	})
	assert.Less(t, float64(used)/n, 270.0)
}
