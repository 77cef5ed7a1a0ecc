package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const enrollmentSchema = `
	CREATE TABLE courses (
		tenant     text,
		id         bigserial,
		free_seats int NOT NULL CHECK (free_seats >= 0),
		PRIMARY KEY (tenant, id)
	);
	CREATE TABLE enrollments (
		tenant  text,
		course  bigint,
		student text,
		PRIMARY KEY (tenant, course, student),
		FOREIGN KEY (tenant, course) REFERENCES courses
	)`

// requestTimeout is how long callers wait for a read or a write.
const requestTimeout = 5 * time.Second

var errCourseFull = errors.New("the course is full")

// courseKey identifies a course. It includes the tenant, so that one tenant never gets another's
// cached value.
type courseKey struct {
	Tenant string
	ID     int64
}

// MarshalText returns the key's name in Redis. Only redislru needs it.
func (k courseKey) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%q/%d", k.Tenant, k.ID), nil
}

// UnmarshalText is the inverse of MarshalText.
func (k *courseKey) UnmarshalText(text []byte) error {
	_, err := fmt.Sscanf(string(text), "%q/%d", &k.Tenant, &k.ID)
	return err
}

// studentCache holds each course's students. Both *lru.Backed and *redislru.Cache implement it.
type studentCache interface {
	Get(ctx context.Context, key courseKey) ([]string, error)
	UpdateStoreMany(ctx context.Context, f func(ctx context.Context, willChange func(...courseKey)) error) error
}

type school struct {
	db       *pgxpool.Pool
	students studentCache
}

// load returns a course's students in alphabetical order. The cache calls it on a miss.
func (s *school) load(ctx context.Context, key courseKey) ([]string, error) {
	conn, err := acquire(ctx, s.db)
	if err != nil {
		return nil, err
	}
	defer conn.Release()

	var students []string
	err = conn.QueryRow(ctx, `
		SELECT ARRAY(
			SELECT student FROM enrollments
			WHERE tenant = $1 AND course = $2
			ORDER BY student
		)
		FROM courses
		WHERE tenant = $1 AND id = $2`,
		key.Tenant, key.ID).Scan(&students)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, lru.ErrNotFound
	}
	return students, err
}

// addCourse creates a course, and returns its key.
func (s *school) addCourse(ctx context.Context, tenant string, seats int) (courseKey, error) {
	key := courseKey{Tenant: tenant}
	err := s.students.UpdateStoreMany(ctx, func(ctx context.Context, willChange func(...courseKey)) error {
		return transact(ctx, s.db, func(tx pgx.Tx) error {
			err := tx.QueryRow(ctx, `
				INSERT INTO courses (tenant, free_seats)
				VALUES ($1, $2)
				RETURNING id`,
				tenant, seats).Scan(&key.ID)
			if err != nil {
				return err
			}
			willChange(key) // the new ID may be cached as not found
			return nil
		})
	})
	return key, err
}

// enroll gives a student a seat. It returns errCourseFull if none is free, or pgx.ErrNoRows if the
// course does not exist. It is safe to retry, because a student never takes a second seat.
func (s *school) enroll(ctx context.Context, key courseKey, student string) error {
	return s.students.UpdateStoreMany(ctx, func(ctx context.Context, willChange func(...courseKey)) error {
		return transact(ctx, s.db, func(tx pgx.Tx) error {
			if err := takeSeat(ctx, tx, key, student); err != nil {
				return err // no key was reported, so a full course stays cached
			}
			// Report the key before the commit, which can take effect even if it returns an error.
			willChange(key)
			return nil
		})
	})
}

// takeSeat runs the statements of an enrollment. The caller must roll back after an error.
//
// The database prevents overbooking, not the cache, which can be stale and does not serialize writes.
// FOR UPDATE locks the course until the transaction ends, so concurrent enrollments from any process
// run one at a time, and each sees the seats that the previous one left.
func takeSeat(ctx context.Context, tx pgx.Tx, key courseKey, student string) error {
	var freeSeats int
	err := tx.QueryRow(ctx, `
		SELECT free_seats FROM courses
		WHERE tenant = $1 AND id = $2
		FOR UPDATE`,
		key.Tenant, key.ID).Scan(&freeSeats)
	if err != nil {
		return err
	}

	inserted, err := tx.Exec(ctx, `
		INSERT INTO enrollments (tenant, course, student)
		VALUES ($1, $2, $3)
		ON CONFLICT DO NOTHING`,
		key.Tenant, key.ID, student)
	if err != nil {
		return err
	}
	if inserted.RowsAffected() == 0 {
		return nil // the student already has a seat, possibly the last one
	}
	if freeSeats == 0 {
		return errCourseFull
	}

	_, err = tx.Exec(ctx, `
		UPDATE courses SET free_seats = free_seats - 1
		WHERE tenant = $1 AND id = $2`,
		key.Tenant, key.ID)
	return err
}

// acquire waits for a connection for at most half of the callers' timeout. Without that limit, an
// overloaded pool hands out each connection just before its caller gives up, and no query finishes.
func acquire(ctx context.Context, db *pgxpool.Pool) (*pgxpool.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout/2)
	defer cancel()
	return db.Acquire(ctx)
}

// transact runs f in a transaction. It commits if f returns nil, and rolls back otherwise.
func transact(ctx context.Context, db *pgxpool.Pool, f func(pgx.Tx) error) error {
	conn, err := acquire(ctx, db)
	if err != nil {
		return err
	}
	defer conn.Release()
	return pgx.BeginFunc(ctx, conn, f)
}

// Cache each course's students, and enroll them in a transaction. To share the cache through Redis,
// create it with redislru.New(client, "students", 10_000, lru.ReadOnly(s.load)), and call Flush and
// Close at shutdown.
func Example_enrollment() {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()

	db, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL")) // an empty database
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec(ctx, enrollmentSchema); err != nil {
		log.Fatal(err)
	}

	s := &school{db: db}
	backing := lru.Backing[courseKey]{NegativeTTL: time.Minute}
	s.students, err = lru.NewBacked(10_000, lru.ReadOnly(s.load), backing, lru.WithTTL(time.Minute))
	if err != nil {
		log.Fatal(err)
	}

	course, err := s.addCourse(ctx, "acme", 1)
	if err != nil {
		log.Fatal(err)
	}
	for _, student := range []string{"ann", "bob"} {
		switch err := s.enroll(ctx, course, student); {
		case err == nil:
			fmt.Println("enrolled:", student) // ann
		case errors.Is(err, errCourseFull):
			fmt.Println("no seat left:", student) // bob
		default:
			log.Fatal(err)
		}
	}

	students, err := s.students.Get(ctx, course)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("students:", students) // [ann]
}
