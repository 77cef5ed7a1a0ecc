package receipt

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
)

// A wrapper may call several limiters, or one limiter with several keys, concurrently.
func TestEntriesAreSeparate(t *testing.T) {
	r := new(Receipt).Init(t.Context())
	limiters := []*int{new(int), new(int)}
	*limiters[0], *limiters[1] = 1, 2
	var lookups atomic.Int64
	var group sync.WaitGroup
	for _, limiter := range limiters {
		for _, key := range []string{"a", "bb"} {
			group.Go(func() {
				want := *limiter*10 + len(key)
				for range 3 {
					got, err := Lookup(r, limiter, key, "slot count", func(context.Context, string) (int, error) {
						lookups.Add(1)
						return want, nil
					})
					assert.NoError(t, err)
					assert.Equal(t, want, got)
				}
				SetDegraded(r, limiter, key, want == 11)
			})
		}
	}
	group.Wait()
	assert.EqualValues(t, 4, lookups.Load())

	refund := r.Attach(context.Background())
	for key, want := range map[string][2]bool{"a": {true, true}, "bb": {false, true}, "other": {false, false}} {
		degraded, known := Degraded(refund, limiters[0], key)
		assert.Equal(t, want, [2]bool{degraded, known}, key)
	}
}
