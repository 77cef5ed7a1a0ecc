package lru_test

import (
	"context"
	"fmt"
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
	}, lru.WithTTL(time.Millisecond))
	if err != nil {
		fmt.Println(err)
		return
	}
	ctx := context.Background()
	fmt.Println(users.Get(ctx, "ann"))
	time.Sleep(2 * time.Millisecond) // the value expires
	hangs = true
	fmt.Println(users.Get(ctx, "ann"))
	fmt.Println(users.Get(ctx, "bob"))
	fmt.Println(users.Set(ctx, "ann", "somebody else"))
	// Output:
	// profile of ann <nil>
	// profile of ann <nil>
	//  lru: Load timed out after 1s
	// lru: store is read-only
}

func TestReadOnly(t *testing.T) {
	ctx := t.Context()
	c, err := lru.NewBacked(10, lru.ReadOnly[string, int](nil), lru.Backing[string]{})
	require.NoError(t, err)
	_, err = c.Get(ctx, "a")
	require.EqualError(t, err, "lru: ReadOnly(nil), want a function")
	require.ErrorIs(t, c.Delete(ctx, "a"), lru.ErrReadOnly)
	_, err = c.Update(ctx, "a", func(int, bool) (int, bool) { return 1, true })
	require.Error(t, err)
}
