package llmlimit_test

import (
	"context"
	"time"

	"github.com/distkit/distkit/ratelimit/llmlimit"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// tryWait is like Wait with a timeout, and never settles.
func tryWait(l *llmlimit.Limiter, timeout time.Duration, prompt, maxTokens int64) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_, err := l.Wait(ctx, prompt, maxTokens)
	return err
}

// startAll returns how many calls can start immediately, up to 100. It never settles them.
func startAll(l *llmlimit.Limiter, prompt, maxTokens int64) (started int) {
	for started < 100 && tryWait(l, time.Second, prompt, maxTokens) == nil {
		started++
	}
	return started
}
