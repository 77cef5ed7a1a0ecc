package lru_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

// departures has the two ways in which a context ends after a time, by the error that it has then.
var departures = map[error]func(*testing.T, time.Duration) context.Context{
	context.DeadlineExceeded: func(t *testing.T, d time.Duration) context.Context { return within(t, d) },
	context.Canceled: func(t *testing.T, d time.Duration) context.Context {
		ctx, cancel := context.WithCancel(within(t, time.Hour))
		time.AfterFunc(d, cancel)
		return ctx
	},
}

// committing is a database whose writes take effect after a flush. Like pgx, its driver returns as soon
// as the context ends, and the commit goes on without it.
type committing struct {
	*shelf
	flush time.Duration
}

func (c committing) commit(ctx context.Context, write func() error) error {
	done := make(chan error, 1)
	time.AfterFunc(c.flush, func() { done <- write() })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c committing) Save(ctx context.Context, key, value int) error {
	return c.commit(ctx, func() error { return c.shelf.Save(bg, key, value) })
}

func (c committing) Delete(ctx context.Context, key int) error {
	return c.commit(ctx, func() error { return c.shelf.Delete(bg, key) })
}

func TestACallerThatLeavesDuringTheCommit(t *testing.T) {
	const patience = 10 * time.Millisecond
	writes := map[int]func(context.Context, *lru.Backed[int, int]) error{
		11: func(ctx context.Context, c *lru.Backed[int, int]) error { return c.Set(ctx, 1, 11) },
		-1: func(ctx context.Context, c *lru.Backed[int, int]) error { return c.Delete(ctx, 1) },
		20: func(ctx context.Context, c *lru.Backed[int, int]) error {
			_, err := c.Update(ctx, 1, func(old int, _ bool) (int, bool) { return 2 * old, true })
			return err
		},
	}
	for why, leaving := range departures {
		for _, mode := range []lru.WriteMode{lru.WriteThrough, lru.WriteAround} {
			for want, write := range writes {
				t.Run(fmt.Sprint(why, "/", mode, "/", want), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						s := committing{newShelf(t, map[int]int{1: 10}), time.Second}
						c := newBacked(t, 10, s, lru.Backing[int]{Writes: mode})
						begun := time.Now()
						assert.Equal(t, why, write(leaving(t, patience), c))
						assert.Equal(t, patience, time.Since(begun), "the caller does not wait")

						_, _ = c.Get(bg, 1) // either value is right while the write is in progress
						time.Sleep(time.Second)
						wants(t, c, 1, want)
					})
				})
			}
		}
	}
}

// Abandoned saves must not pile up in front of a slow database.
func TestASaveEndsASecondAfterItsCaller(t *testing.T) {
	for why, leaving := range departures {
		// A caller that has left before the save begins gives it no time at all.
		for patience, want := range map[time.Duration]time.Duration{time.Second: 2 * time.Second, 0: 0} {
			synctest.Test(t, func(t *testing.T) {
				var event lru.Event
				s := newShelf(t, nil)
				s.takes = time.Hour
				c := newBacked(t, 10, s, lru.Backing[int]{}, lru.WithObserver(func(_ context.Context, e lru.Event) { event = e }))
				ctx := leaving(t, patience)
				synctest.Wait()
				assert.Equal(t, why, c.Set(ctx, 1, 11))
				closes(t, c)
				assert.Equal(t, lru.Event{Method: "Save", Keys: 1, Duration: want, Err: why}, event)
			})
		}
	}
}

// The commit outlasts the second, or the client gives up at the deadline that it sees.
func TestAnInterruptedCommitIsInvalidatedAgain(t *testing.T) {
	for name, s := range map[string]func(*shelf) lru.Store[int, int]{
		"a slow commit": func(s *shelf) lru.Store[int, int] { return committing{s, 1900 * time.Millisecond} },
		"gRPC":          func(s *shelf) lru.Store[int, int] { return punctual{committing{s, 900 * time.Millisecond}} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newBacked(t, 10, s(newShelf(t, map[int]int{1: 10})), lru.Backing[int]{})
				assert.ErrorIs(t, c.Set(within(t, time.Millisecond), 1, 11), context.DeadlineExceeded)
				for c.Stats().SaveErrors == 0 { // until the save has ended
					time.Sleep(100 * time.Millisecond)
				}
				wants(t, c, 1, 10)
				time.Sleep(time.Second + 1)
				wants(t, c, 1, 11)
			})
		})
	}
}

// punctual enforces the deadline of a context itself.
type punctual struct{ committing }

func (p punctual) Save(ctx context.Context, key, value int) error {
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithDeadline(bg, deadline)
	defer cancel()
	return p.committing.Save(ctx, key, value)
}

func TestSavesThatPileUpGetNoFurtherSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var took atomic.Int64
		s := newShelf(t, nil)
		s.takes = time.Hour
		c := newBacked(t, 10, s, lru.Backing[int]{}, lru.WithObserver(func(_ context.Context, e lru.Event) { took.Store(int64(e.Duration)) }))

		// abandon returns how long the last of n saves has outlasted its caller.
		abandon := func(n int) time.Duration {
			for key := range n {
				assert.ErrorIs(t, c.Set(within(t, time.Millisecond), key, 1), context.DeadlineExceeded)
			}
			time.Sleep(2 * time.Second)
			return time.Duration(took.Load()) - time.Millisecond
		}
		assert.Equal(t, time.Second, abandon(7))
		assert.Equal(t, time.Second, abandon(8))
		assert.Zero(t, abandon(1))
		time.Sleep(30 * time.Second)
		assert.Equal(t, time.Second, abandon(1))
	})
}

// The pool serves its queue in order, and has a tenth of its capacity to spare. Saves that go on without
// their callers must not keep that queue longer than the deadline.
func TestWritesRecoverFromAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 180
		pool := make(chan struct{}, 4)
		resumes := time.Now().Add(time.Second)
		s := newShelf(t, nil)
		s.meddle = func(ctx context.Context, _ string, _ int) error {
			select {
			case pool <- struct{}{}:
				defer func() { <-pool }()
			case <-ctx.Done():
				return ctx.Err()
			}
			if !sleep.For(ctx, time.Until(resumes)) {
				return ctx.Err()
			}
			time.Sleep(20 * time.Millisecond)
			return nil
		}
		c := newBacked(t, 10, s, lru.Backing[int]{})

		var lastFailure atomic.Int64
		for key := range 10 * rate {
			go func() {
				if c.Set(within(t, 250*time.Millisecond), key, 1) != nil {
					lastFailure.Store(int64(time.Since(resumes)))
				}
			}()
			time.Sleep(time.Second / rate)
		}
		closes(t, c)
		assert.Less(t, time.Duration(lastFailure.Load()), time.Second)
	})
}

// Under a slight overload, few saves of a pile wait for the whole second.
func TestOnlyAPileOfSlowSavesEndsTheFurtherSecond(t *testing.T) {
	for takes, interrupted := range map[time.Duration]int{200 * time.Millisecond: 0, 300 * time.Millisecond: 1} {
		synctest.Test(t, func(t *testing.T) {
			s := newShelf(t, nil)
			s.takes = takes
			c := newBacked(t, 10, s, lru.Backing[int]{})
			for key := range 8 {
				assert.Error(t, c.Set(within(t, time.Millisecond), key, 1))
			}
			time.Sleep(time.Second)
			assert.Error(t, c.Set(within(t, time.Millisecond), 8, 1))
			closes(t, c)
			assert.EqualValues(t, interrupted, c.Stats().SaveErrors, "saves of %v", takes)
		})
	}
}

// The second half of the saves begins while the first is abandoned, so it is interrupted.
func TestManyCallersLeaveDuringTheirCommits(t *testing.T) {
	const callers, flush = 60, 20 * time.Millisecond
	for _, leaving := range departures {
		synctest.Test(t, func(t *testing.T) {
			s := committing{newShelf(t, nil), flush}
			c := newBacked(t, 1000, s, lru.Backing[int]{})
			for key := range 2 * callers {
				if key == callers {
					time.Sleep(flush * 3 / 4)
				}
				s.put(key, 10)
				go func() {
					assert.Error(t, c.Set(leaving(t, flush/2), key, 11))
					_, _ = c.Get(bg, key) // either value is right while the write is in progress
				}()
			}
			time.Sleep(flush/4 + 1)
			for key := range callers {
				wants(t, c, key, 11)
			}
			time.Sleep(time.Second + flush)
			for key := range 2 * callers {
				wants(t, c, key, 11)
			}
		})
	}
}

// The database answers a save only after its caller has left.
func TestReadsDoNotWaitForAnAbandonedSave(t *testing.T) {
	const patience, flush = 200 * time.Millisecond, 900 * time.Millisecond
	for _, mode := range []lru.WriteMode{lru.WriteThrough, lru.WriteAround} {
		t.Run(fmt.Sprint(mode), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newBacked(t, 10, committing{newShelf(t, map[int]int{1: 10}), flush}, lru.Backing[int]{Writes: mode})
				begun := time.Now()
				go func() { assert.Error(t, c.Set(within(t, patience), 1, 11)) }()
				synctest.Wait()
				wants(t, c, 1, 10)
				c.Invalidate(1)
				wants(t, c, 1, 10)
				assert.Equal(t, patience, time.Since(begun), "reads wait only as long as the caller of Set")

				sum, err := c.Update(bg, 1, func(old int, _ bool) (int, bool) { return old + 100, true })
				assert.NoError(t, err)
				assert.Equal(t, 111, sum, "a write waits for the commit")
				wants(t, c, 1, 111)
			})
		})
	}
}

// slowAnswers reads a row at once, but takes a second to deliver it.
type slowAnswers struct{ committing }

func (s slowAnswers) Load(ctx context.Context, key int) (int, error) {
	defer time.Sleep(time.Second)
	return s.committing.Load(ctx, key)
}

func TestALoadThatOutlastsAnAbandonedSaveIsNotCached(t *testing.T) {
	for _, mode := range []lru.WriteMode{lru.WriteThrough, lru.WriteAround} {
		synctest.Test(t, func(t *testing.T) {
			s := slowAnswers{committing{newShelf(t, map[int]int{1: 10}), 20 * time.Millisecond}}
			c := newBacked(t, 10, s, lru.Backing[int]{Writes: mode})
			assert.Error(t, c.Set(within(t, time.Millisecond), 1, 11))
			go wants(t, c, 1, 10)
			time.Sleep(20 * time.Millisecond)
			wants(t, c, 1, 11) // does not join that load
			time.Sleep(time.Second)
			wants(t, c, 1, 11)
		})
	}
}

// The manual describes this limit, and the way around it.
func TestATimeoutInsideASave(t *testing.T) {
	for detached, want := range map[bool]time.Duration{false: 1200 * time.Millisecond, true: 300 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			s := newShelf(t, nil)
			s.meddle = func(ctx context.Context, _ string, _ int) error {
				if detached {
					ctx = context.WithoutCancel(ctx)
				}
				ctx, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
				defer cancel()
				<-ctx.Done()
				return ctx.Err()
			}
			c := newBacked(t, 10, s, lru.Backing[int]{})
			begun := time.Now()
			assert.Error(t, c.Set(within(t, 200*time.Millisecond), 1, 11))
			closes(t, c)
			assert.Equal(t, want, time.Since(begun), "detached: %v", detached)
		})
	}
}
