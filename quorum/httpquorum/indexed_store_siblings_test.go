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

	var retired []string
	running := vclock.NewActor(strings.Repeat("a", 1000))
	err := write(0, running, "0")
	for err == nil {
		retired = append(retired, running.String())
		running = vclock.NewActor(strings.Repeat("a", 1000))
		err = write(len(retired)%3, running, fmt.Sprint(len(retired)))
	}
	require.ErrorContains(t, err, "clock has")

	for owner := range owners {
		_, err := edit(owner, func(local cart) cart { return local.Without(retired...) })
		require.NoError(t, err)
		require.Equal(t, []string{fmt.Sprint(len(retired) - 1)}, values(owner))
	}
	require.NoError(t, write(0, running, "pruned"))
	for owner := range owners {
		require.Equal(t, []string{"pruned"}, values(owner))
	}
}
