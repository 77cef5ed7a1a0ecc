package lru_test

import (
	"context"
	"fmt"
	"log"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/require"
)

// If the loader hangs, callers get the stale value after 100 ms. Without a stale value, they time
// out after one second.
func ExampleReadOnly() {
	hangs := false
	user := func(ctx context.Context, name string) (string, error) {
		if hangs {
			<-ctx.Done()
			return "", ctx.Err()
		}
		return "profile of " + name, nil
	}
	users, err := lru.NewBacked(1000, lru.ReadOnly(user), lru.Backing[string]{
		LoadTimeout:  time.Second,
		StaleIfError: time.Hour,
		StaleAfter:   100 * time.Millisecond,
	}, lru.WithTTL(time.Minute))
	if err != nil {
		log.Fatal(err)
	}
	show := func(name string) {
		profile, err := users.Get(context.Background(), name)
		if err != nil {
			fmt.Println(name, "is unavailable:", err)
			return
		}
		fmt.Println(profile)
	}
	show("ann")
	users.Expire("ann") // as if a minute had passed
	hangs = true
	show("ann")
	show("bob")
	// Output:
	// profile of ann
	// profile of ann
	// bob is unavailable: lru: Load timed out after 1s
}

func TestReadOnly(t *testing.T) {
	ctx := t.Context()
	c, err := lru.NewBacked(10, lru.ReadOnly[string, int](nil), lru.Backing[string]{})
	require.NoError(t, err)
	_, err = c.Get(ctx, "a")
	require.EqualError(t, err, "lru: ReadOnly function must not be nil")
	require.EqualError(t, c.Set(ctx, "a", 1), "lru: store is read-only")
	require.ErrorIs(t, c.Delete(ctx, "a"), lru.ErrReadOnly)
	_, err = lru.NewBacked(10, lru.ReadOnly[string, int](nil), lru.Backing[string]{Writes: lru.WriteBehind})
	require.EqualError(t, err, "lru: Backing.Writes is WriteBehind, but a ReadOnly store can never save a write")
}
