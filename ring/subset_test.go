package ring_test

import (
	"fmt"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func nodesInZones(n, zones int) []ring.Node {
	nodes := make([]ring.Node, n)
	for i := range nodes {
		nodes[i] = ring.Node{ID: fmt.Sprintf("node-%02d", i), Weight: 1}
		if zones > 0 {
			nodes[i].Zone = fmt.Sprint("zone-", i%zones)
		}
	}
	return nodes
}

func idsOf(r *ring.Ring) map[string]bool {
	ids := map[string]bool{}
	for i := range r.Len() {
		ids[r.Node(i).ID] = true
	}
	return ids
}

// A subset must have k nodes spread across as many zones as possible, and must equal a ring built
// directly from those nodes.
func TestSubset(t *testing.T) {
	r, err := ring.New(nodesInZones(30, 5), ring.WithVirtualNodes(8))
	require.NoError(t, err)
	for tenant := range uint64(200) {
		s, err := r.Subset(hash64.Integer(tenant), 7)
		require.NoError(t, err)
		require.Equal(t, 7, s.Len())
		var nodes []ring.Node
		perZone := map[string]int{}
		for i := range s.Len() {
			nodes = append(nodes, s.Node(i))
			perZone[s.Node(i).Zone]++
			_, ok := r.Lookup(s.Node(i).ID)
			require.True(t, ok)
		}
		require.Len(t, perZone, 5)
		for zone, n := range perZone {
			require.LessOrEqual(t, n, 2, zone)
		}
		direct, err := ring.New(nodes, ring.WithVirtualNodes(8))
		require.NoError(t, err)
		require.Equal(t, direct.Fingerprint(), s.Fingerprint())
		again, err := r.Subset(hash64.Integer(tenant), 7)
		require.NoError(t, err)
		require.Equal(t, s.Fingerprint(), again.Fingerprint())
	}
	for k, want := range map[int]int{1: 1, 29: 29, 30: 30, 1000: 30} {
		s, err := r.Subset(1, k)
		require.NoError(t, err)
		require.Equal(t, want, s.Len())
	}
	_, err = r.Subset(1, 0)
	assert.EqualError(t, err, "ring: subset has 0 nodes, want at least 1")
	empty, err := new(ring.Ring).Subset(1, 3)
	require.NoError(t, err)
	assert.Zero(t, empty.Len())
}

// A new node displaces at most one node from each subset that it enters, or two if there are zones.
// All other subsets are unchanged.
func TestSubsetStability(t *testing.T) {
	for _, zones := range []int{0, 4} {
		before, err := ring.New(nodesInZones(24, zones), ring.WithVirtualNodes(4))
		require.NoError(t, err)
		after, err := before.Add(ring.Node{ID: "new", Zone: "zone-1"})
		if zones == 0 {
			after, err = before.Add(ring.Node{ID: "new"})
		}
		require.NoError(t, err)
		entered := 0
		const tenants = 4000
		for tenant := range uint64(tenants) {
			a, err := before.Subset(hash64.Integer(tenant), 6)
			require.NoError(t, err)
			b, err := after.Subset(hash64.Integer(tenant), 6)
			require.NoError(t, err)
			lost := 0
			for id := range idsOf(a) {
				if !idsOf(b)[id] {
					lost++
				}
			}
			if idsOf(b)["new"] {
				entered++
				require.LessOrEqual(t, lost, min(zones, 1)+1)
			} else {
				require.Zero(t, lost)
			}
		}
		if zones == 0 {
			lo, hi := testkit.RateBounds(6.0/25, tenants, 5)
			rate := float64(entered) / tenants
			assert.True(t, lo <= rate && rate <= hi, "%v of the tenants get the new node", rate)
		}
	}
}

// Two tenants' subsets should overlap about as much as two uniformly random sets would.
func TestSubsetOverlap(t *testing.T) {
	const n, k, tenants = 50, 5, 600
	r, err := ring.New(nodesInZones(n, 0), ring.WithVirtualNodes(2))
	require.NoError(t, err)
	var sets []map[string]bool
	use := make(map[string]int)
	for tenant := range uint64(tenants) {
		s, err := r.Subset(tenant, k) // tenant IDs need not be hashed first
		require.NoError(t, err)
		sets = append(sets, idsOf(s))
		for id := range idsOf(s) {
			use[id]++
		}
	}
	var counts []int
	for _, c := range use {
		counts = append(counts, c)
	}
	assert.Len(t, counts, n)
	assert.Less(t, testkit.ChiSquare(counts), testkit.ChiSquareLimit(n, 4))
	shared := 0
	for i := range sets {
		for id := range sets[i] {
			if sets[(i+1)%tenants][id] {
				shared++
			}
		}
	}
	assert.InDelta(t, float64(k*k)/n, float64(shared)/tenants, 0.15)
}

// Subset must work on a decoded ring, which has its custom tokens but not the token function.
func TestSubsetOfDecodedRing(t *testing.T) {
	r, err := ring.New(nodesInZones(9, 3), ring.WithTokens(ring.EnvoyTokens), ring.WithVirtualNodes(20))
	require.NoError(t, err)
	encoded, err := r.MarshalBinary()
	require.NoError(t, err)
	var decoded ring.Ring
	require.NoError(t, decoded.UnmarshalBinary(encoded))
	for tenant := range uint64(20) {
		want, err := r.Subset(tenant, 4)
		require.NoError(t, err)
		got, err := decoded.Subset(tenant, 4)
		require.NoError(t, err)
		require.Equal(t, want.Fingerprint(), got.Fingerprint())
	}
}

// Under every option, a subset must equal a ring built from its nodes, and so must the result of removing the
// other nodes. The sizes cover both rebuilding the ring and filtering its tokens.
func TestSubsetMatchesNew(t *testing.T) {
	secret := ring.WithSecret(testkit.Secret([16]byte{1}))
	envoy := ring.WithEnvoyRing(256, 4096)
	nodes := nodesInZones(40, 3)
	for i := range nodes {
		nodes[i].Weight = float64(1 + i%3)
	}
	for name, test := range map[string]struct{ opts, decodeOpts []ring.Option }{
		"default":       {},
		"virtual nodes": {opts: []ring.Option{ring.WithVirtualNodes(3)}},
		"secret":        {[]ring.Option{secret}, []ring.Option{secret}},
		"tolerance":     {opts: []ring.Option{ring.WithTolerance(0.05), ring.WithVirtualNodes(32)}},
		"custom tokens": {opts: []ring.Option{ring.WithTokens(ring.KetamaTokens), ring.WithVirtualNodes(16)}},
		"libmemcached":  {opts: []ring.Option{ring.WithLibmemcached()}},
		"twemproxy":     {opts: []ring.Option{ring.WithTwemproxy("")}},
		"nginx":         {opts: []ring.Option{ring.WithNginx()}},
		"envoy":         {[]ring.Option{envoy}, []ring.Option{envoy}},
		"envoy order":   {[]ring.Option{envoy, ring.WithEnvoyOrder()}, []ring.Option{envoy, ring.WithEnvoyOrder()}},
	} {
		t.Run(name, func(t *testing.T) {
			original := must(ring.New(nodes, test.opts...))
			decoded := must(ring.New(nil, test.decodeOpts...))
			require.NoError(t, decoded.UnmarshalBinary(must(original.MarshalBinary())))
			parents := []*ring.Ring{original, decoded}
			if name == "envoy order" { // the encoding omits the order
				_, err := decoded.Subset(1, 4)
				require.ErrorIs(t, err, ring.ErrIncompatible)
				parents = parents[:1]
			}
			for _, k := range []int{1, 4, 5, 39} {
				chosen := idsOf(must(original.Subset(uint64(k), k)))
				var kept []ring.Node
				var others []string
				for _, n := range nodes {
					if chosen[n.ID] {
						kept = append(kept, n)
					} else {
						others = append(others, n.ID)
					}
				}
				require.Len(t, kept, k)
				want := must(ring.New(kept, test.opts...))
				for _, r := range parents {
					for _, got := range []*ring.Ring{must(r.Subset(uint64(k), k)), must(r.Remove(others...))} {
						require.Equal(t, ring.Layout(want), ring.Layout(got), "%d nodes", k)
						require.Equal(t, want.Fingerprint(), got.Fingerprint(), "%d nodes", k)
						require.Equal(t, must(want.MarshalBinary()), must(got.MarshalBinary()), "%d nodes", k)
					}
				}
			}
		})
	}
}

// A small subset must not allocate a buffer for all of the ring's tokens, which takes 4 MB here.
func TestSubsetAllocation(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	for name, opts := range map[string][]ring.Option{"default": nil, "custom tokens": {ring.WithTokens(ring.EnvoyTokens)}} {
		r := must(ring.New(nodesInZones(1000, 3), opts...))
		allocated := testkit.AllocatedBytes(func() { must(r.Subset(1, 6)) })
		assert.Less(t, allocated, uint64(400_000), name)
	}
}
