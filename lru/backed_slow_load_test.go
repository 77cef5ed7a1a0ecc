package lru_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/sleep"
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
		backed, err := lru.NewBacked(10, lru.ReadOnly(query), lru.Backing[string]{}, lru.WithTTL(0))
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

// These declarations stand in for the parts of pgx and pgxpool that a loader uses.
// The pool serves waiters in FIFO order, and each query takes 20 ms.
type (
	fifoPool chan struct{}
	poolConn struct{ pool fifoPool }
	poolRow  struct {
		name string
		err  error
	}
)

var pgx = struct{ ErrNoRows error }{errors.New("no rows in result set")}

func (p fifoPool) Acquire(ctx context.Context) (poolConn, error) {
	select {
	case p <- struct{}{}:
		return poolConn{p}, nil
	case <-ctx.Done():
		return poolConn{}, ctx.Err()
	}
}

func (c poolConn) Release() { <-c.pool }

func (poolConn) QueryRow(ctx context.Context, _, id string) poolRow {
	sleep.For(ctx, 20*time.Millisecond)
	return poolRow{"user " + id, ctx.Err()}
}

func (r poolRow) Scan(name *string) error {
	*name = r.name
	return r.err
}

type nameLoader = func(ctx context.Context, id string) (string, error)

// limitedWaitLoader limits the wait for a connection, as docs/lru/database.md recommends for pgxpool.
func limitedWaitLoader(pool fifoPool) nameLoader {
	load := func(ctx context.Context, id string) (string, error) {
		wait, cancel := context.WithTimeout(ctx, 250*time.Millisecond) // for a 500 ms deadline
		defer cancel()
		conn, err := pool.Acquire(wait)
		if err != nil {
			return "", err
		}
		defer conn.Release()

		var name string
		err = conn.QueryRow(ctx, "SELECT name FROM users WHERE id = $1", id).Scan(&name)
		if errors.Is(err, pgx.ErrNoRows) {
			err = lru.ErrNotFound
		}
		return name, err
	}
	return load
}

// unlimitedWaitLoader waits for a connection until the load is canceled.
func unlimitedWaitLoader(pool fifoPool) nameLoader {
	return func(ctx context.Context, id string) (string, error) {
		conn, err := pool.Acquire(ctx)
		if err != nil {
			return "", err
		}
		defer conn.Release()
		row := conn.QueryRow(ctx, "", id)
		return row.name, row.err
	}
}

// contextlessLoader uses a client that cannot be canceled.
func contextlessLoader(pool fifoPool) nameLoader {
	return func(_ context.Context, id string) (string, error) {
		return unlimitedWaitLoader(pool)(context.Background(), id)
	}
}

// semaphoreLoader limits the wait for such a client with a semaphore the size of its pool.
func semaphoreLoader(pool fifoPool) nameLoader {
	semaphore := make(fifoPool, cap(pool))
	return func(ctx context.Context, id string) (string, error) {
		wait, cancel := context.WithTimeout(ctx, 250*time.Millisecond)
		defer cancel()
		slot, err := semaphore.Acquire(wait)
		if err != nil {
			return "", err
		}
		defer slot.Release()
		return contextlessLoader(pool)(ctx, id)
	}
}

// rereadKeys reads every key once per round, in random order, at 100 reads per second. It returns the
// number of reads that failed in the last round.
func rereadKeys(get nameLoader, keys, rounds int, deadline time.Duration) int {
	rng := rand.New(rand.NewPCG(1, 2))
	var failed atomic.Int64
	var reads sync.WaitGroup
	for round := range rounds {
		for _, key := range rng.Perm(keys) {
			time.Sleep(10*time.Millisecond - time.Microsecond) // so that no query ends exactly at a deadline
			reads.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), deadline)
				defer cancel()
				id := strconv.Itoa(key)
				name, err := get(ctx, id)
				if round == rounds-1 && (err != nil || name != "user "+id) {
					failed.Add(1)
				}
			})
		}
	}
	reads.Wait()
	return int(failed.Load())
}

// A cold cache gets twice the reads that its database can serve. It fills only if loads stop waiting
// for a connection while there is still time for the query.
func TestColdStartBehindFIFOPool(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const rounds, limit = 4, 500 * time.Millisecond
	keys := testkit.Size(t, 400, 1000)
	for name, x := range map[string]struct {
		loader func(fifoPool) nameLoader
		fills  bool
	}{
		"limited wait":   {limitedWaitLoader, true},
		"semaphore":      {semaphoreLoader, true},
		"unlimited wait": {unlimitedWaitLoader, false},
		"no context":     {contextlessLoader, false},
	} {
		check := func(t *testing.T, get nameLoader, deadline time.Duration) {
			failed := rereadKeys(get, keys, rounds, deadline)
			if x.fills {
				assert.Zero(t, failed)
			} else {
				assert.Greater(t, failed, keys/2)
			}
			time.Sleep(time.Hour) // lets abandoned queries finish
		}
		t.Run(name+"/caller deadline", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, err := lru.NewConcurrent[string, string](2 * keys)
				require.NoError(t, err)
				load := x.loader(make(fifoPool, 1))
				check(t, func(ctx context.Context, id string) (string, error) { return c.GetOrLoad(ctx, id, load) }, limit)
			})
		})
		t.Run(name+"/LoadTimeout", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, err := lru.NewBacked(2*keys, lru.ReadOnly(x.loader(make(fifoPool, 1))), lru.Backing[string]{LoadTimeout: limit})
				require.NoError(t, err)
				check(t, c.Get, time.Minute)
				require.NoError(t, c.Close(t.Context()))
			})
		})
	}
}
