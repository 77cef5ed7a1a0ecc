package hints_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

func TestLogBounds(t *testing.T) {
	l := open(t, t.TempDir(), hints.WithMaxBytes(2000, 1000), hints.WithKnownOwner(func(owner string) bool { return owner != "stranger" }))
	require.ErrorContains(t, l.Put(hints.Hint{Owner: "stranger"}), `owner "stranger" was rejected by WithKnownOwner`)
	fill := func(owner string) (n int) {
		for l.PutAt(noon, hints.Hint{Owner: owner, Value: make([]byte, 50)}) == nil {
			n++
		}
		return n
	}
	a := fill("a")
	require.Greater(t, a, 8)
	require.Equal(t, a, fill("b"))
	require.Less(t, fill("c"), a)
	stats := l.Stats()
	require.LessOrEqual(t, stats.Bytes, int64(2000))
	require.EqualValues(t, 4, stats.Refused)
	for _, h := range pending(l, "a") {
		require.NoError(t, l.Done("a", h.ID))
	}
	require.Equal(t, a, fill("a"), "delivering hints must free their space")
	checkStore(t, l)
}

// The WithKnownOwner callback may call methods on the log, and may block without stalling other
// calls.
func TestKnownOwnerCallbackReentrancy(t *testing.T) {
	var l *hints.Log
	hang := make(chan struct{})
	l = open(t, t.TempDir(), hints.WithKnownOwner(func(owner string) bool {
		if owner == "hangs" {
			<-hang
		}
		return l.Stats().Hints < 100
	}))
	done := make(chan error)
	go func() { done <- l.Put(hints.Hint{Owner: "hangs", Key: "k"}) }()
	put(t, l, "owner", "k", "v")
	require.Len(t, pending(l, "owner"), 1)
	close(hang)
	require.NoError(t, <-done)
	require.NoError(t, l.Close())
}

func TestLogConcurrentUse(t *testing.T) {
	l := open(t, t.TempDir(), hints.WithMaxBytes(1<<20, 1<<14))
	var wg sync.WaitGroup
	for w := range 4 {
		wg.Go(func() {
			owner := fmt.Sprint("node-", w%2)
			for i := range 60 {
				if err := l.Put(hints.Hint{Owner: owner, Key: fmt.Sprint(w, i), Value: make([]byte, 100)}); err != nil {
					t.Error(err)
				}
				if i%5 == 0 {
					for h := range l.Pending(owner) {
						if err := l.Done(owner, h.ID); err != nil {
							t.Error(err)
						}
					}
				}
				l.Stats()
				l.Owners()
			}
		})
	}
	wg.Wait()
	checkStore(t, l)
	s := l.Stats()
	require.EqualValues(t, 240, s.Stored)
	require.EqualValues(t, 240, int(s.Delivered)+s.Hints)
	require.NoError(t, l.Close())
}
