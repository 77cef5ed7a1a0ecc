package sleep_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/stretchr/testify/require"
)

func TestFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		start := time.Now()
		require.True(t, sleep.For(ctx, 3*time.Second))
		require.Equal(t, 3*time.Second, time.Since(start))
		require.False(t, sleep.For(ctx, 3*time.Second), "the context should expire two seconds into the sleep")
		require.Equal(t, 5*time.Second, time.Since(start))
	})
}

// A sleep that is already over must not start a timer, which would allocate.
func TestForWithoutDelay(t *testing.T) {
	ctx := t.Context()
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	for _, d := range []time.Duration{0, -time.Second} {
		testkit.NoAllocs(t, "For", func() { sleep.For(ctx, d) })
		require.True(t, sleep.For(ctx, d), "sleep for %v", d)
		require.False(t, sleep.For(canceled, d), "canceled sleep for %v", d)
	}
}
