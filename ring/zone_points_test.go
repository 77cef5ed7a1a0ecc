package ring_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/require"
)

// referencePreferenceList computes the full preference list for h by walking r's tokens and
// applying the zone rule. It returns node indexes.
func referencePreferenceList(r *ring.Ring, h uint64) []int {
	var tokens []uint64
	var owners []ring.Node
	for token, n := range r.Tokens() {
		tokens, owners = append(tokens, token), append(owners, n)
	}
	begin := 0
	for begin < len(tokens) && tokens[begin] < h {
		begin++
	}
	index := map[string]int{}
	for i := range r.Len() {
		index[r.Node(i).ID] = i
	}
	seen := map[string]bool{}
	var order []ring.Node
	for k := range tokens {
		if n := owners[(begin+k)%len(tokens)]; !seen[n.ID] {
			seen[n.ID] = true
			order = append(order, n)
		}
	}
	var list []int
	for _, n := range applyZoneRule(order) {
		list = append(list, index[n.ID])
	}
	return list
}

// Ring preference lists must follow the zone rule even if a zone has just one node out of 100.
func TestRingWithRareZones(t *testing.T) {
	testkit.NotUnderRace(t)
	rng := rand.New(rand.NewPCG(1, 2))
	for trial := range testkit.Cases(t, testkit.Size(t, 10, 40)) {
		var nodes []ring.Node
		for zone, size := range [][]int{{60, 40, 1}, {90, 1, 1, 2}, {50, 1}, {30, 30, 30}, {100, 3, 1, 1, 1, 1}}[trial%5] {
			for i := range size {
				nodes = append(nodes, ring.Node{ID: fmt.Sprint(zone, "-", i), Zone: fmt.Sprint("zone ", zone), Weight: 1 + float64(rng.IntN(3))})
			}
		}
		if trial%2 == 1 {
			nodes = append(nodes, ring.Nodes("alone", "and alone")...)
		}
		r := mustNew(t, nodes, ring.WithVirtualNodes(1+rng.IntN(40)))
		for range testkit.Size(t, 10, 30) {
			h := rng.Uint64()
			want := referencePreferenceList(r, h)
			for _, n := range []int{1, 2, 3, 4, 5, 8, 9, 20, len(nodes)} {
				require.Equal(t, want[:min(n, len(want))], r.AppendLocate(nil, h, n), "trial %d, %d nodes of %d", trial, n, len(nodes))
			}
		}
	}
}
