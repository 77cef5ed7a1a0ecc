//go:build unix

package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/service/postgres"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// eachCache runs test with both kinds of cache, each time on a new database. Every call to start returns
// a school with its own connections and cache, like one in another process.
func eachCache(t *testing.T, backedTTL time.Duration, test func(t *testing.T, start func() *school)) {
	t.Run("Backed", func(t *testing.T) {
		dsn := postgres.NewDatabase(t, enrollmentSchema)
		test(t, func() *school {
			s := &school{db: connect(t, dsn)}
			cache, err := lru.NewBacked(10_000, lru.ReadOnly(s.load), lru.Backing[courseKey]{NegativeTTL: time.Hour}, lru.WithTTL(backedTTL))
			require.NoError(t, err)
			t.Cleanup(func() { assert.NoError(t, cache.Close(context.Background())) })
			s.students = cache
			return s
		})
	})
	t.Run("redislru", func(t *testing.T) {
		dsn, redisAddr := postgres.NewDatabase(t, enrollmentSchema), exectest.StartRedis(t).Addr
		test(t, func() *school {
			s := &school{db: connect(t, dsn)}
			opts := append(healthyRedis(), redislru.WithNegativeTTL(time.Hour))
			cache, err := redislru.New(connectRedis(t, redisAddr), "students", 10_000, lru.ReadOnly(s.load), opts...)
			require.NoError(t, err)
			t.Cleanup(func() {
				assert.NoError(t, errors.Join(cache.Flush(context.Background()), cache.Close(context.Background())))
			})
			s.students = cache
			return s
		})
	})
}

// enrolled returns a course's students, without using the example's code.
func enrolled(t *testing.T, db *pgxpool.Pool, key courseKey) []string {
	rows, _ := db.Query(t.Context(), "SELECT student FROM enrollments WHERE (tenant, course) = ($1, $2) ORDER BY 1", key.Tenant, key.ID)
	students, err := pgx.CollectRows(rows, pgx.RowTo[string]) // also returns Query's error
	require.NoError(t, err)
	return students
}

func TestEnrollmentExample(t *testing.T) {
	dsn := postgres.NewDatabase(t, "")
	assert.Equal(t, "enrolled: ann\nno seat left: bob\nstudents: [ann]\n", runExample(t, dsn, Example_enrollment))
	assert.Equal(t, []string{"ann"}, enrolled(t, connect(t, dsn), courseKey{"acme", 1}))
}

func TestEnrollment(t *testing.T) {
	eachCache(t, time.Hour, func(t *testing.T, start func() *school) {
		ctx, s, want := t.Context(), start(), courseKey{`a "b" 7`, 1}
		_, err := s.students.Get(ctx, want)
		assert.ErrorIs(t, err, lru.ErrNotFound)
		key, err := s.addCourse(ctx, want.Tenant, 2)
		require.NoError(t, err)
		require.Equal(t, want, key)
		students, err := s.students.Get(ctx, key)
		require.NoError(t, err, "the course must no longer be cached as missing")
		assert.Empty(t, students)

		for _, student := range []string{"bob", "bob", "ann", "ann"} {
			require.NoError(t, s.enroll(ctx, key, student), "a retry must not take another seat")
		}
		assert.ErrorIs(t, s.enroll(ctx, key, "eve"), errCourseFull)
		students, err = s.students.Get(ctx, key)
		require.NoError(t, err)
		assert.Equal(t, []string{"ann", "bob"}, students)

		otherTenant := courseKey{"other", key.ID}
		assert.Error(t, s.enroll(ctx, otherTenant, "eve"))
		_, err = s.students.Get(ctx, otherTenant)
		assert.ErrorIs(t, err, lru.ErrNotFound)
	})
}

// Rejected enrollments must leave a full course cached, however often it is read in between.
func TestEnrollmentInFullCourse(t *testing.T) {
	eachCache(t, time.Hour, func(t *testing.T, start func() *school) {
		ctx, s, key := t.Context(), start(), courseKey{"acme", 1}
		// Bypass the cache, so that no invalidation is in flight.
		_, err := s.db.Exec(ctx, "INSERT INTO courses VALUES ('acme', 1, 0); INSERT INTO enrollments VALUES ('acme', 1, 'ann')")
		require.NoError(t, err)

		for range 100 {
			require.ErrorIs(t, s.enroll(ctx, key, "bob"), errCourseFull)
			students, err := s.students.Get(ctx, key)
			require.NoError(t, err)
			require.Equal(t, []string{"ann"}, students)
		}
		assert.EqualValues(t, 1, loads(s.students))
	})
}

// Each of 100 enrollments is canceled during its commit, which takes effect after the course has been
// cached again.
func TestEnrollmentCanceledDuringCommit(t *testing.T) {
	eachCache(t, time.Hour, func(t *testing.T, start func() *school) {
		ctx, s := t.Context(), start()
		s.db = connect(t, s.db.Config().ConnString(), dropCancelRequests)
		gate := newCommitGate(t, s.db, "enrollments")
		read := func(key courseKey) []string {
			students, err := s.students.Get(ctx, key)
			require.NoError(t, err)
			return students
		}

		var courses []courseKey
		for range 100 {
			key, err := s.addCourse(ctx, "acme", 1)
			require.NoError(t, err)
			courses = append(courses, key)
		}
		for _, key := range courses {
			gate.cancelDuringCommit(
				func(ctx context.Context) error { return s.enroll(ctx, key, "ann") },
				func() { assert.Empty(t, read(key)) },
			)
			require.Equal(t, []string{"ann"}, enrolled(t, s.db, key), "the commit must take effect")
		}

		awaitFresh(t, func() (stale []string) {
			for _, key := range courses {
				if len(read(key)) == 0 {
					stale = append(stale, fmt.Sprint("course ", key.ID))
				}
			}
			return stale
		})
	})
}

// A retry that finds its first attempt committed must still make the enrollment visible.
func TestEnrollmentRetryAfterLateCommit(t *testing.T) {
	eachCache(t, time.Hour, func(t *testing.T, start func() *school) {
		ctx, s, key := t.Context(), start(), courseKey{"acme", 1}
		_, err := s.db.Exec(ctx, "INSERT INTO courses VALUES ('acme', 1, 1)")
		require.NoError(t, err)
		_, err = s.students.Get(ctx, key)
		require.NoError(t, err)
		require.NoError(t, transact(ctx, s.db, func(tx pgx.Tx) error { return takeSeat(ctx, tx, key, "ann") }))

		require.NoError(t, s.enroll(ctx, key, "ann"))
		students, err := s.students.Get(ctx, key)
		require.NoError(t, err)
		assert.Equal(t, []string{"ann"}, students)
	})
}

// Two students want the last seat. The second must wait for the first one's commit.
func TestEnrollmentForLastSeat(t *testing.T) {
	eachCache(t, time.Hour, func(t *testing.T, start func() *school) {
		ctx, s := t.Context(), start()
		key, err := s.addCourse(ctx, "acme", 1)
		require.NoError(t, err)
		gate := newCommitGate(t, s.db, "enrollments")

		ann, bob := make(chan error, 1), make(chan error, 1)
		gate.hold()
		go func() { ann <- s.enroll(ctx, key, "ann") }()
		gate.awaitBlocked(1)
		go func() { bob <- s.enroll(ctx, key, "bob") }()
		gate.awaitBlocked(2)
		gate.release()
		assert.NoError(t, <-ann)
		assert.ErrorIs(t, <-bob, errCourseFull)
		assert.Equal(t, []string{"ann"}, enrolled(t, s.db, key))
	})
}

// afterStatement is a pgx tracer that is called after each statement, including BEGIN and COMMIT.
type afterStatement func()

func (afterStatement) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

func (f afterStatement) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) { f() }

// The course commits while an enrollment is running. It must not get a student who took no seat.
func TestEnrollmentInUncommittedCourse(t *testing.T) {
	eachCache(t, time.Hour, func(t *testing.T, start func() *school) {
		ctx, s := t.Context(), start()
		db := s.db
		// enroll commits a course with one seat after the given number of the enrollment's statements.
		enroll := func(key courseKey, statements int) (freeSeats int, err error) {
			tx, err := db.Begin(ctx)
			require.NoError(t, err)
			defer tx.Rollback(ctx)
			_, err = tx.Exec(ctx, "INSERT INTO courses VALUES ($1, $2, 1)", key.Tenant, key.ID)
			require.NoError(t, err)

			s.db = connect(t, db.Config().ConnString(), func(config *pgx.ConnConfig) {
				config.Tracer = afterStatement(func() {
					statements--
					if statements == 0 {
						assert.NoError(t, tx.Commit(ctx))
					}
				})
			})
			err = s.enroll(ctx, key, "ann")
			require.NoError(t, db.QueryRow(ctx, "SELECT free_seats FROM courses WHERE id = $1", key.ID).Scan(&freeSeats))
			return freeSeats, err
		}

		early := courseKey{"acme", 1}
		freeSeats, err := enroll(early, 1) // after BEGIN
		assert.NoError(t, err)
		assert.Equal(t, []string{"ann"}, enrolled(t, db, early))
		assert.Zero(t, freeSeats)

		late := courseKey{"acme", 2}
		freeSeats, err = enroll(late, 2) // after the first query has missed the course
		assert.ErrorIs(t, err, pgx.ErrNoRows)
		assert.Empty(t, enrolled(t, db, late))
		assert.Equal(t, 1, freeSeats)
	})
}

// A burst of misses must be able to queue for longer than the 250 ms that Store allows.
func TestEnrollmentWithBusyPool(t *testing.T) {
	eachCache(t, time.Hour, func(t *testing.T, start func() *school) {
		s := start()
		for range s.db.Config().MaxConns {
			conn, err := s.db.Acquire(t.Context())
			require.NoError(t, err)
			time.AfterFunc(500*time.Millisecond, conn.Release)
		}
		var reads sync.WaitGroup
		for id := range int64(300) {
			reads.Go(func() {
				_, err := s.students.Get(t.Context(), courseKey{"acme", id})
				assert.ErrorIs(t, err, lru.ErrNotFound)
			})
		}
		reads.Wait()
	})
}

// Under overload, writes that get a connection just before their deadline would all be canceled.
func TestEnrollmentStopsWaiting(t *testing.T) {
	s := &school{db: connect(t, postgres.NewDatabase(t, enrollmentSchema))}
	var err error
	s.students, err = lru.NewBacked(10, lru.ReadOnly(s.load), lru.Backing[courseKey]{})
	require.NoError(t, err)
	for range s.db.Config().MaxConns {
		conn, err := s.db.Acquire(t.Context())
		require.NoError(t, err)
		defer conn.Release()
	}

	ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
	defer cancel()
	assert.ErrorIs(t, s.enroll(ctx, courseKey{"acme", 1}, "ann"), context.DeadlineExceeded)
	assert.NoError(t, ctx.Err())
}

// Two processes enroll students while 25% of the callers give up early, and the database crashes.
func TestEnrollmentDuringRestart(t *testing.T) {
	eachCache(t, 2*time.Second, func(t *testing.T, start func() *school) {
		r := &rush{t: t, schools: []*school{start(), start()}, acknowledged: map[courseKey][]string{}}
		seats := map[courseKey]int{}
		for i := range 30 {
			n := []int{5, 50, 1_000_000}[i%3]
			key, err := r.schools[0].addCourse(t.Context(), fmt.Sprint("tenant", i%2), n)
			require.NoError(t, err)
			r.courses = append(r.courses, key)
			seats[key] = n
		}

		ctx, stop := context.WithCancel(t.Context())
		var callers sync.WaitGroup
		defer callers.Wait()
		defer stop()
		for id := range uint64(8) {
			callers.Go(func() { r.enrollUntilDone(ctx, id) })
		}
		r.await("enrollments succeed", &r.succeeded, 500)
		postgres.CrashServer(t)
		r.await("enrollments fail", &r.failed, 50)
		postgres.RestartServer(t)
		r.await("enrollments succeed again", &r.succeeded, 500)
		stop()
		callers.Wait()
		assert.Positive(t, r.gaveUp.Load())
		assert.Positive(t, r.rejected.Load())

		db := r.schools[0].db
		for _, s := range r.schools {
			s.db.Reset() // some idle connections may predate the crash
		}
		for key, n := range seats {
			for _, s := range r.schools {
				postgres.Eventually(t, "the cache matches the table", func() bool {
					cached, err := s.students.Get(t.Context(), key)
					return err == nil && assert.ObjectsAreEqual(enrolled(t, db, key), cached)
				})
			}
			students := enrolled(t, db, key)
			assert.Subset(t, students, r.acknowledged[key], "lost enrollments in %v", key)
			assert.LessOrEqual(t, len(students), n, "%v is overbooked", key)
		}
	})
}

// rush is a group of callers that enroll new students as fast as they can.
type rush struct {
	t       *testing.T
	schools []*school
	courses []courseKey

	succeeded, rejected, gaveUp, failed atomic.Int64

	mu           sync.Mutex
	acknowledged map[courseKey][]string
}

// await blocks until counter has grown by n.
func (r *rush) await(what string, counter *atomic.Int64, n int64) {
	want := counter.Load() + n
	postgres.Eventually(r.t, what, func() bool { return counter.Load() >= want })
}

func (r *rush) enrollUntilDone(ctx context.Context, id uint64) {
	rng := rand.New(rand.NewPCG(id, 0))
	for i := 0; ctx.Err() == nil; i++ {
		timeout := requestTimeout
		if rng.IntN(4) == 0 {
			timeout = time.Duration(rng.IntN(3000)) * time.Microsecond
		}
		r.enroll(ctx, r.schools[id%2], r.courses[rng.IntN(len(r.courses))], fmt.Sprint(id, "-", i), timeout)
	}
}

// enroll makes one attempt, and then reads the course, so that the cache holds a value that can go stale.
func (r *rush) enroll(ctx context.Context, s *school, key courseKey, student string, timeout time.Duration) {
	call, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := s.enroll(call, key, student)
	switch {
	case err == nil:
		r.mu.Lock()
		r.acknowledged[key] = append(r.acknowledged[key], student)
		r.mu.Unlock()
		r.succeeded.Add(1)
	case errors.Is(err, errCourseFull):
		r.rejected.Add(1)
	case call.Err() != nil:
		r.gaveUp.Add(1)
	default:
		r.failed.Add(1)
		time.Sleep(10 * time.Millisecond) // the database is down
	}

	if students, readErr := s.students.Get(ctx, key); err == nil && readErr == nil {
		assert.Contains(r.t, students, student, "a caller must see its own enrollment")
	}
}
