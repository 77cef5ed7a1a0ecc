package lru_test

import (
	"fmt"
	"log"
	"maps"

	"github.com/distkit/distkit/lru"
)

// appendItem returns an Update function that adds an item to a slice.
func appendItem(item string) func([]string, bool) ([]string, lru.Action) {
	return func(old []string, _ bool) ([]string, lru.Action) {
		return append(old, item), lru.Put
	}
}

// countItem returns an Update function that increments an item's count in a map.
func countItem(item string) func(map[string]int, bool) (map[string]int, lru.Action) {
	return func(old map[string]int, _ bool) (map[string]int, lru.Action) {
		counts := make(map[string]int, len(old)+1) // maps.Clone would return nil for a new key
		maps.Copy(counts, old)
		counts[item]++
		return counts, lru.Put
	}
}

type order struct {
	Total int
	Items []string
}

// orderItem returns an Update function that adds an item to an order.
func orderItem(item string, price int) func(*order, bool) (*order, lru.Action) {
	return func(old *order, ok bool) (*order, lru.Action) {
		var next order
		if ok {
			next = *old
		}
		next.Total += price
		next.Items = append(next.Items, item)
		return &next, lru.Put
	}
}

// An Update function can append to a slice. Readers share the old value, so it must copy a map or the
// target of a pointer before changing it. The same functions work with the other caches.
func ExampleConcurrent_Update() {
	lists, err := lru.NewConcurrent[string, []string](1000)
	if err != nil {
		log.Fatal(err)
	}
	counts, err := lru.NewConcurrent[string, map[string]int](1000)
	if err != nil {
		log.Fatal(err)
	}
	orders, err := lru.NewConcurrent[string, *order](1000)
	if err != nil {
		log.Fatal(err)
	}

	for _, item := range []string{"tea", "milk", "tea"} {
		lists.Update("ann", appendItem(item))
		counts.Update("ann", countItem(item))
		orders.Update("ann", orderItem(item, 4))
	}

	if list, ok := lists.Get("ann"); ok {
		fmt.Println("slice:", list)
	}
	if count, ok := counts.Get("ann"); ok {
		fmt.Println("map:", count)
	}
	if o, ok := orders.Get("ann"); ok {
		fmt.Println("pointer:", *o)
	}
	// Output:
	// slice: [tea milk tea]
	// map: map[milk:1 tea:2]
	// pointer: {12 [tea milk tea]}
}

// Keep leaves a key as it is, including its TTL, and Remove deletes it.
func ExampleAction() {
	stock, err := lru.New[string, int](1000)
	if err != nil {
		log.Fatal(err)
	}
	stock.Set("tea", 2)

	sell := func(left int, ok bool) (int, lru.Action) {
		switch {
		case !ok:
			return 0, lru.Keep
		case left == 1:
			return 0, lru.Remove
		}
		return left - 1, lru.Put
	}
	for range 3 {
		left, inStock := stock.Update("tea", sell)
		fmt.Println("left:", left, "in stock:", inStock)
	}
	// Output:
	// left: 1 in stock: true
	// left: 0 in stock: false
	// left: 0 in stock: false
}
