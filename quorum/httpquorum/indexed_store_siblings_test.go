package httpquorum_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/require"
)

// This follows "A key cannot be written" in docs/vclock.md. Long names stand in for many deploys.
func TestPruneRetiredActors(t *testing.T) {
	var owners [3]*httpquorum.IndexedStore
	for i := range owners {
		var err error
		owners[i], err = httpquorum.NewIndexedStore(t.Context(), new(table), new(ring.Live), mergeCarts)
		require.NoError(t, err)
	}
	edit := func(owner int, f func(cart) cart) ([]byte, error) {
		return owners[owner].Update(t.Context(), "cart", func(stored []byte) ([]byte, error) {
			local, err := decodeCart(stored)
			require.NoError(t, err)
			return json.Marshal(f(local))
		})
	}
	write := func(owner int, by vclock.Actor, value string) error {
		row, err := edit(owner, func(local cart) cart {
			next, _ := local.Put(local.Context(), by, value)
			return next
		})
		for i := 0; err == nil && i < len(owners); i++ {
			err = owners[i].Put(t.Context(), "cart", row)
		}
		return err
	}
	values := func(owner int) []string {
		c, err := decodeCart([]byte(rowOf(t, owners[owner], "cart")))
		require.NoError(t, err)
		return slices.Collect(c.Values())
	}

	// Stop one deploy short of the limit. Two concurrent writes then leave rows that cannot even be merged.
	newActor := func() vclock.Actor { return vclock.NewActor(strings.Repeat("a", 1000)) }
	var retired []string
	for i := range 63 {
		by := newActor()
		require.NoError(t, write(i%3, by, "old"))
		retired = append(retired, by.String())
	}
	running := []vclock.Actor{newActor(), newActor()}
	for owner, by := range running {
		_, err := edit(owner, func(local cart) cart {
			next, _ := local.Put(local.Context(), by, fmt.Sprint("from ", owner))
			return next
		})
		require.NoError(t, err)
	}
	require.ErrorContains(t, write(0, running[0], "from 0"), "clock has")
	retired = append(retired, running[1].String()) // it exits, although it still has a value

	var merged cart
	var earlierRead vclock.Clock
	for i, owner := range owners {
		row, err := decodeCart([]byte(rowOf(t, owner, "cart")))
		require.NoError(t, err)
		merged = merged.Merge(row)
		if i == 1 {
			earlierRead = row.Context()
		}
	}
	result := merged.Without(retired...)
	for owner := range owners {
		_, err := edit(owner, func(cart) cart { return result })
		require.NoError(t, err)
		require.ElementsMatch(t, []string{"from 0", "from 1"}, values(owner))
	}

	// A client that read before the pause must replace the value that it saw, and restore no ID.
	removed := slices.DeleteFunc(retired, func(id string) bool { return result.Context().Get(id) > 0 })
	late, _ := result.Put(earlierRead.Without(removed...), running[0], "late")
	require.ElementsMatch(t, []string{"from 0", "late"}, slices.Collect(late.Values()))
	require.Equal(t, 2, late.Context().Len())

	require.NoError(t, write(0, running[0], "pruned"))
	for owner := range owners {
		require.Equal(t, []string{"pruned"}, values(owner))
	}
}
