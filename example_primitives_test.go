package distkit_test

import (
	"fmt"
	"log"

	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/ring"
	"github.com/distkit/distkit/vclock"
)

// A ring assigns each key to a node, and moves few keys when the nodes change.
func Example_ring() {
	nodes, err := ring.New(ring.Nodes("cache-1", "cache-2", "cache-3"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("replicas:", nodes.AppendOwnersString(nil, "user:1042", 2))
	// Output:
	// replicas: [cache-2 cache-3]
}

// A Bloom filter remembers a million keys in 1.3 MB, with 1% false positives.
func Example_filter() {
	seen, err := bloom.New(1_000_000, 0.01)
	if err != nil {
		log.Fatal(err)
	}
	seen.AddString("/home")
	fmt.Println("home:", seen.ContainsString("/home"), "cart:", seen.ContainsString("/cart"))
	// Output:
	// home: true cart: false
}

// A HyperLogLog sketch counts distinct keys to within about 1%.
func Example_sketch() {
	visitors, err := hll.New(14)
	if err != nil {
		log.Fatal(err)
	}
	for i := range 1_000_000 {
		visitors.AddString(fmt.Sprint("user:", i%50_000))
	}
	fmt.Println("visitors:", visitors.Estimate())
	// Output:
	// visitors: 49578
}

// Vector clocks tell concurrent writes from ordered ones.
func Example_clock() {
	var start vclock.Clock
	a, b := start.Tick("a"), start.Tick("b")
	fmt.Println(a.Compare(b), a.Compare(b.Merge(a)))
	// Output:
	// concurrent before
}
