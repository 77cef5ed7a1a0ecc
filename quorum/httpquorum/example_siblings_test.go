package httpquorum_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"slices"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
	"github.com/distkit/distkit/vclock"
)

// An owner gives each write its version under the key's lock, so concurrent writes become siblings.
func ExampleIndexedStore_Update() {
	ctx := context.Background()
	store, err := httpquorum.NewIndexedStore(ctx, new(table), new(ring.Live), mergeCarts)
	if err != nil {
		log.Fatal(err)
	}
	actor := vclock.NewActor("a") // once, at startup

	// known is the result of a quorum read, and seen is the context that the client got from its own read.
	put := func(key string, known cart, seen vclock.Clock, value string) (cart, error) {
		row, err := store.Update(ctx, key, func(stored []byte) ([]byte, error) {
			local, err := decodeCart(stored)
			if err != nil {
				return nil, err
			}
			next, _ := local.Merge(known).Put(seen, actor, value)
			return json.Marshal(next)
		})
		if err != nil {
			return cart{}, err
		}
		// A real store now replicates row with quorum.Write and Client.Write.
		return decodeCart(row)
	}

	var result cart
	for _, item := range []string{"milk", "eggs"} { // from two clients that both read an empty cart
		if result, err = put("cart", cart{}, vclock.Clock{}, item); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println("siblings:", slices.Collect(result.Values()))

	if result, err = put("cart", result, result.Context(), "milk, eggs"); err != nil {
		log.Fatal(err)
	}
	fmt.Println("resolved:", slices.Collect(result.Values()))
	// Output:
	// siblings: [eggs milk]
	// resolved: [milk, eggs]
}

type cart = vclock.Siblings[string]

// decodeCart returns an empty cart if there is no row.
func decodeCart(row []byte) (c cart, err error) {
	if row != nil {
		err = json.Unmarshal(row, &c)
	}
	return c, err
}

func mergeCarts(stored, incoming []byte) ([]byte, error) {
	a, err := decodeCart(stored)
	if err != nil {
		return nil, err
	}
	b, err := decodeCart(incoming)
	if err != nil {
		return nil, quorum.Permanent(err)
	}
	return json.Marshal(a.Merge(b))
}
