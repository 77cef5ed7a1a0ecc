package merkle_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOptions(t *testing.T) {
	_, err := merkle.NewTree(merkle.WithSecret([16]byte{}), merkle.WithSumSecret([16]byte{}))
	assert.EqualError(t, err, "merkle: WithSecret and WithSumSecret cannot be combined")
	_, err = merkle.NewTree(nil)
	assert.EqualError(t, err, "merkle: option 0 of NewTree is nil")
}

func TestZeroTree(t *testing.T) {
	var tree merkle.Tree
	_, ok := tree.Get(1)
	assert.False(t, ok)
	assert.False(t, tree.Delete(nil))
	assert.False(t, tree.DeleteString("a"))
	assert.False(t, tree.DeleteHash(1))
	assert.Zero(t, tree.Len())
	assert.Zero(t, tree.Summary(merkle.Range{}))
	assert.Zero(t, tree.Cut(merkle.Range{}).Len())
	assert.Zero(t, tree.Snapshot().Len())
	assert.NoError(t, newTree(t).Join(&tree))
	assert.NoError(t, newTree(t).Merge(&tree))
	for range tree.Entries(merkle.Range{}) {
		t.Error("Entries yielded an entry for a zero Tree")
	}
	for _, put := range []func(){func() { tree.Put(nil, nil) }, func() { tree.PutString("", nil) }, func() { tree.PutHash(1, 2) }} {
		assert.PanicsWithValue(t, "merkle: Put called on a zero Tree; use NewTree", put)
	}
}

// Keys are hashed to the same positions as in package ring: with XXH64 by default, or SipHash with
// WithSecret.
func TestPositions(t *testing.T) {
	secret := [16]byte{5: 9}
	for name, want := range map[string]uint64{"plain": hash64.String("key"), "secret": hash64.SipString(&secret, "key"), "sumSecret": hash64.String("key")} {
		opts := map[string][]merkle.TreeOption{"secret": {merkle.WithSecret(secret)}, "sumSecret": {merkle.WithSumSecret(secret)}}[name]
		a, b := newTree(t, opts...), newTree(t, opts...)
		a.Put([]byte("key"), []byte("v"))
		b.PutString("key", []byte("v"))
		v, ok := a.Get(want)
		require.True(t, ok, name)
		assert.Equal(t, a.Summary(merkle.Range{}), b.Summary(merkle.Range{}))
		digest := hash64.String("v")
		if name != "plain" {
			digest = hash64.SipString(&secret, "v")
		}
		assert.Equal(t, digest, v)
		assert.True(t, a.Delete([]byte("key")), name)
		assert.True(t, b.DeleteString("key"), name)
		assert.False(t, a.Delete([]byte("key")), name)
		assert.False(t, b.DeleteString("key"), name)
	}
	// Range must be convertible from ring.Range.
	assert.Equal(t, merkle.Range{Start: 1, End: 2}, merkle.Range(ring.Range{Start: 1, End: 2}))
}

// The summaries of a node's ring ranges must count exactly the keys that the node owns, with or
// without a secret.
func TestSummaryWithRingRanges(t *testing.T) {
	secret := [16]byte{7}
	for name, opts := range map[string]struct {
		ring []ring.Option
		tree []merkle.TreeOption
	}{
		"plain":     {},
		"secret":    {[]ring.Option{ring.WithSecret(secret)}, []merkle.TreeOption{merkle.WithSecret(secret)}},
		"sumSecret": {nil, []merkle.TreeOption{merkle.WithSumSecret(secret)}},
	} {
		r := must(ring.New([]ring.Node{{ID: "a"}, {ID: "b"}, {ID: "c"}}, opts.ring...))
		tree, want := newTree(t, opts.tree...), map[string]uint64{}
		for i := range 2000 {
			key := fmt.Sprint("key", i)
			tree.PutString(key, nil)
			id, _ := r.OwnerString(key)
			want[id]++
		}
		for id, n := range want {
			got := uint64(0)
			for arc := range r.Ranges(id, 1) {
				got += tree.Summary(merkle.Range(arc)).Count
			}
			assert.Equal(t, n, got, "%s: %s", name, id)
			s := must(tree.Initiate(merkle.WithRanges(slices.Collect(r.Ranges(id, 1))...), merkle.WithMaxMessage(1<<20)))
			assert.NotEmpty(t, mustNext(s.Next(nil, nil)))
		}
	}
}

func TestJoinIntoZeroTree(t *testing.T) {
	full := newTree(t)
	full.PutHash(1, 1)
	var zero merkle.Tree
	assert.PanicsWithValue(t, "merkle: Join called on a zero Tree; use NewTree", func() { _ = zero.Join(full) })
	assert.PanicsWithValue(t, "merkle: Merge called on a zero Tree; use NewTree", func() { _ = zero.Merge(full) })
	assert.NoError(t, zero.Join(new(merkle.Tree)))
	assert.NoError(t, zero.Merge(new(merkle.Tree)))
}

func TestMismatchedSecrets(t *testing.T) {
	var trees []*merkle.Tree
	for _, opts := range [][]merkle.TreeOption{nil, {merkle.WithSecret([16]byte{1})}, {merkle.WithSecret([16]byte{2})}, {merkle.WithSumSecret([16]byte{1})}, {merkle.WithSumSecret([16]byte{})}} {
		tree := newTree(t, opts...)
		tree.PutHash(uint64(len(trees)), 1)
		trees = append(trees, tree)
	}
	for i, a := range trees {
		assert.ErrorIs(t, a.Join(nil), merkle.ErrIncompatible)
		for j, b := range trees {
			if i != j {
				assert.ErrorIs(t, a.Join(b), merkle.ErrIncompatible)
				assert.ErrorIs(t, a.Merge(b), merkle.ErrIncompatible)
				assert.NotEqual(t, a.Summary(merkle.Range{}), b.Summary(merkle.Range{}))
			}
		}
	}
}

func TestHotPathsDoNotAllocate(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for name, opts := range optionSets {
		tree := newTree(t, opts...)
		hs := make([]uint64, 20000)
		for i := range hs {
			hs[i] = rng.Uint64()
			tree.PutHash(hs[i], 1)
		}
		i := 0
		testkit.NoAllocs(t, name, func() {
			h := hs[i%len(hs)]
			tree.PutHash(h, uint64(i))
			tree.Summary(merkle.Range{Start: h, End: hs[(i+1)%len(hs)]})
			tree.Get(h)
			tree.DeleteHash(h)
			i++
		})
		require.NoError(t, tree.Check())
	}
}

// Snapshots can be read concurrently while the original tree is being modified.
func TestConcurrentSnapshots(t *testing.T) {
	rng := rand.New(rand.NewPCG(2, 2))
	tree := newTree(t)
	for range 5000 {
		tree.PutHash(rng.Uint64(), 1)
	}
	s, want := tree.Snapshot(), tree.Summary(merkle.Range{})
	done := make(chan merkle.Summary)
	for range 4 {
		go func() {
			again := newTree(t)
			for h, v := range s.Snapshot().Entries(merkle.Range{}) {
				again.PutHash(h, v)
			}
			done <- again.Summary(merkle.Range{})
		}()
	}
	for range 20000 {
		tree.PutHash(rng.Uint64(), 2)
	}
	for range 4 {
		assert.Equal(t, want, <-done)
	}
}

func TestMemory(t *testing.T) {
	const n = 100_000
	rng := rand.New(rand.NewPCG(3, 3))
	for name, limit := range map[string]uint64{"plain": 28, "lean": 26} {
		used := testkit.LiveBytes(func() any {
			tree := newTree(t, optionSets[name]...)
			for range n {
				tree.PutHash(rng.Uint64(), 1)
			}
			return tree
		})
		t.Log(name, float64(used)/n)
		assert.LessOrEqual(t, used, limit*n, name)
	}
}

func TestHashFormat(t *testing.T) {
	h := merkle.Hash{0xab, 31: 1}
	text := "ab" + strings.Repeat("00", 30) + "01"
	for format, want := range map[string]string{
		"%v": text, "%s": text, "%x": text, "%X": strings.ToUpper(text), "%q": strconv.Quote(text), "%.4s": "ab00", "%66v": "  " + text,
		"%#x": "0x" + text, "%d": fmt.Sprint([merkle.HashSize]byte(h)),
	} {
		assert.Equal(t, want, fmt.Sprintf(format, h), format)
	}
}

func TestHashText(t *testing.T) {
	h := merkle.Hash{1, 2, 31: 255}
	text, err := h.MarshalText()
	require.NoError(t, err)
	var back merkle.Hash
	require.NoError(t, back.UnmarshalText(text))
	assert.Equal(t, h, back)
	for _, bad := range []string{"", "00", string(text) + "0", "zz" + string(text[2:]), string(text[:62]) + "FF"} {
		assert.ErrorIs(t, back.UnmarshalText([]byte(bad)), merkle.ErrCorrupt, bad)
		assert.Equal(t, h, back)
	}
}

// Putting an entry with its current version must leave the sums and sketches unchanged, even if its
// leaf is full.
func TestPutSameVersion(t *testing.T) {
	tree := newTree(t)
	for h := range uint64(5000) {
		tree.PutHash(h<<50, h)
	}
	before := tree.Snapshot()
	for h := range uint64(5000) {
		tree.PutHash(h<<50, h)
	}
	assert.True(t, tree.Equal(before))
	assert.NoError(t, tree.Check())
}

// The tree's height must stay logarithmic even for adversarial insertion patterns.
func TestHeightWithAdversarialPositions(t *testing.T) {
	for name, position := range map[string]func(i uint64) uint64{
		"ascending":  func(i uint64) uint64 { return i },
		"descending": func(i uint64) uint64 { return math.MaxUint64 - i },
		"high bits":  func(i uint64) uint64 { return i << 44 },
		"doubling":   func(i uint64) uint64 { return 1<<(i%64) + i/64 },
		"two ends":   func(i uint64) uint64 { return i>>1 ^ -(i & 1) },
	} {
		tree := newTree(t)
		const n = 50_000
		for i := range uint64(n) {
			tree.PutHash(position(i), 1)
		}
		require.NoError(t, tree.Check(), name)
		require.LessOrEqual(t, tree.Height(), 4, name) // the height if every node is only 25% full
		for i := range uint64(n) {
			if _, ok := tree.Get(position(i)); !ok {
				t.Fatalf("%s: position %#x not found", name, position(i))
			}
		}
	}
}
