package ring_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/distkit/distkit/ring"
)

func BenchmarkLocate(b *testing.B) {
	for _, n := range []int{10, 100, 1000} {
		b.Run(fmt.Sprintf("n=%d", n), func(b *testing.B) {
			r := benchRing(b, n)
			hashes := randomHashes()
			i, sum := 0, 0
			for b.Loop() {
				sum += r.Locate(hashes[i&(1<<16-1)])
				i++
			}
		})
	}
}

func BenchmarkAppendLocate(b *testing.B) {
	r, hashes, dst := benchRing(b, 100), randomHashes(), make([]int, 0, 3)
	i := 0
	for b.Loop() {
		dst = r.AppendLocate(dst[:0], hashes[i&(1<<16-1)], 3)
		i++
	}
}

func BenchmarkAddRemove(b *testing.B) {
	r := benchRing(b, 100)
	for b.Loop() {
		added, err := r.Add(ring.Node{ID: "new"})
		if err == nil {
			_, err = added.Remove("new")
		}
		if err != nil {
			b.Fatal(err)
		}
	}
}

func benchRing(b *testing.B, n int) *ring.Ring {
	ids := make([]string, n)
	for i := range ids {
		ids[i] = fmt.Sprint("node-", i)
	}
	r, err := ring.New(ring.Nodes(ids...))
	if err != nil {
		b.Fatal(err)
	}
	return r
}

func randomHashes() []uint64 {
	rng := rand.New(rand.NewPCG(1, 2))
	hashes := make([]uint64, 1<<16)
	for i := range hashes {
		hashes[i] = rng.Uint64()
	}
	return hashes
}

// BenchmarkNodes gives the figures of "Growth with the number of nodes" in docs/ring.md.
func BenchmarkNodes(b *testing.B) {
	hashes := randomHashes()
	for _, n := range []int{10, 100, 1000, 10_000} {
		nodes := make([]ring.Node, n)
		for i := range nodes {
			nodes[i] = ring.Node{ID: fmt.Sprint("node-", i), Zone: fmt.Sprint("zone-", i%3)}
		}
		b.Run(fmt.Sprintf("n=%d/new", n), func(b *testing.B) {
			var before, after runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&before)
			r, err := ring.New(nodes)
			for range 3 { // temporary buffers in a sync.Pool survive the first two collections
				runtime.GC()
			}
			runtime.ReadMemStats(&after)
			if err != nil {
				b.Fatal(err)
			}
			for b.Loop() {
				_, _ = ring.New(nodes)
			}
			b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc), "B/ring")
			encoded, _ := r.MarshalBinary()
			b.ReportMetric(float64(len(encoded)), "B/encoding")
		})
		r, err := ring.New(nodes)
		if err != nil {
			b.Fatal(err)
		}
		b.Run(fmt.Sprintf("n=%d/owner", n), func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				r.Locate(hashes[i&(1<<16-1)])
			}
		})
		b.Run(fmt.Sprintf("n=%d/owners", n), func(b *testing.B) {
			var dst []int
			for i := 0; b.Loop(); i++ {
				dst = r.AppendLocate(dst[:0], hashes[i&(1<<16-1)], 3)
			}
		})
		b.Run(fmt.Sprintf("n=%d/owners, a third down", n), func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				up := 0
				for node := range r.Walk(hashes[i&(1<<16-1)]) {
					if number, _ := strconv.Atoi(strings.TrimPrefix(node.ID, "node-")); number%3 != 1 {
						up++
						if up == 3 {
							break
						}
					}
				}
			}
		})
		b.Run(fmt.Sprintf("n=%d/add", n), func(b *testing.B) {
			for b.Loop() {
				if _, err := r.Add(ring.Node{ID: "new", Zone: "zone-0"}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
