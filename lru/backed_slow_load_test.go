package lru_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type getFunc = func(context.Context, string) (int, error)

// detach wraps get like the SlowLoad example.
func detach(get getFunc) getFunc {
	return func(ctx context.Context, key string) (int, error) {
		type result struct {
			value int
			err   error
		}
		done := make(chan result, 1)
		go func() {
			value, err := get(context.WithoutCancel(ctx), key)
			done <- result{value, err}
		}()
		select {
		case r := <-done:
			return r.value, r.err
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// A request arrives every five seconds and waits for two, but the query takes eight.
func TestLoadSlowerThanCallers(t *testing.T) {
	const requests = 720
	query := func(ctx context.Context, _ string) (int, error) {
		select {
		case <-time.After(8 * time.Second):
			return 42, nil
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	countAnswers := func(get getFunc) (answers int) {
		for range requests {
			next := time.After(5 * time.Second)
			ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
			if _, err := get(ctx, "revenue"); err == nil {
				answers++
			}
			cancel()
			<-next
		}
		return answers
	}
	synctest.Test(t, func(t *testing.T) {
		backed, err := lru.NewBacked(10, lru.ReadOnly(query), lru.Backing[string]{})
		require.NoError(t, err)
		concurrent, err := lru.NewConcurrent[string, int](10)
		require.NoError(t, err)
		for name, get := range map[string]getFunc{
			"Backed.Get": backed.Get,
			"Concurrent.GetOrLoad": func(ctx context.Context, key string) (int, error) {
				return concurrent.GetOrLoad(ctx, key, query)
			},
		} {
			assert.Zero(t, countAnswers(get), name)
			assert.Equal(t, requests-2, countAnswers(detach(get)), name)
		}
		require.NoError(t, backed.Close(t.Context()))
	})
}
