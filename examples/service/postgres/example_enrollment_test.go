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

const schema = `CREATE TABLE courses (tenant text, id bigserial, free_seats int NOT NULL CHECK (free_seats >= 0), PRIMARY KEY (tenant, id));
	CREATE TABLE enrollments (tenant text, id bigint, student text, PRIMARY KEY (tenant, id, student), FOREIGN KEY (tenant, id) REFERENCES courses)`

const requestTimeout = 5 * time.Second // how long callers wait

type courseKey struct { // only redislru needs its text methods
	Tenant string
	ID     int64
}

func (k courseKey) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%q/%d", k.Tenant, k.ID), nil
}

func (k *courseKey) UnmarshalText(text []byte) error {
	_, err := fmt.Sscanf(string(text), "%q/%d", &k.Tenant, &k.ID)
	return err
}

type school struct {
	db       *pgxpool.Pool
	students interface { // either an *lru.Backed or a *redislru.Cache
		Get(context.Context, courseKey) ([]string, error)
		UpdateStore(context.Context, courseKey, func(context.Context) error) error
	}
}

// query runs a statement that returns one value, which it discards if result is nil. It waits for a
// connection for half of the callers' timeout, so that under overload the statement still has time.
func (s *school) query(ctx context.Context, result any, sql string, args ...any) error {
	wait, cancel := context.WithTimeout(ctx, requestTimeout/2)
	defer cancel()
	return s.db.AcquireFunc(wait, func(conn *pgxpool.Conn) error { return conn.QueryRow(ctx, sql, args...).Scan(result) })
}

func (s *school) load(ctx context.Context, key courseKey) (students []string, err error) {
	err = s.query(ctx, &students, `SELECT ARRAY(SELECT student FROM enrollments WHERE tenant = $1 AND id = $2 ORDER BY student)
		FROM courses WHERE tenant = $1 AND id = $2`, key.Tenant, key.ID)
	if errors.Is(err, pgx.ErrNoRows) {
		err = lru.ErrNotFound
	}
	return students, err
}

// enroll fails with a CHECK violation if the course is full, or pgx.ErrNoRows if it does not exist. It is safe to retry.
func (s *school) enroll(ctx context.Context, key courseKey, student string) error {
	return s.students.UpdateStore(ctx, key, func(ctx context.Context) error {
		return s.query(ctx, nil, `WITH added AS (INSERT INTO enrollments SELECT tenant, id, $3 FROM courses
				WHERE tenant = $1 AND id = $2 ON CONFLICT DO NOTHING RETURNING student)
			UPDATE courses SET free_seats = free_seats - (SELECT count(*) FROM added) WHERE tenant = $1 AND id = $2 RETURNING id`, key.Tenant, key.ID, student)
	})
}

// addCourse has the database generate the ID first, so that UpdateStore can clear a cached "not found".
func (s *school) addCourse(ctx context.Context, tenant string, seats int) (courseKey, error) {
	key := courseKey{Tenant: tenant}
	if err := s.query(ctx, &key.ID, "SELECT nextval('courses_id_seq')"); err != nil {
		return key, err
	}
	return key, s.students.UpdateStore(ctx, key, func(ctx context.Context) error {
		return s.query(ctx, nil, "INSERT INTO courses VALUES ($1, $2, $3) RETURNING id", key.Tenant, key.ID, seats)
	})
}

// Cache each course's students, and enroll with SQL. To share the cache through Redis, create it with
// redislru.New(client, "students", 10_000, lru.ReadOnly(s.load)), and call Flush and Close at shutdown.
func Example_enrollment() {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	db, dbErr := pgxpool.New(ctx, os.Getenv("DATABASE_URL")) // a database with the schema above
	s := &school{db: db}
	cache, cacheErr := lru.NewBacked(10_000, lru.ReadOnly(s.load), lru.Backing[courseKey]{}, lru.WithTTL(time.Minute))
	if err := errors.Join(dbErr, cacheErr); err != nil {
		log.Fatal(err)
	}
	s.students = cache
	key, err := s.addCourse(ctx, "acme", 1)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("ann:", s.enroll(ctx, key, "ann")) // <nil>
	fmt.Println("bob:", s.enroll(ctx, key, "bob")) // an error, because the course is full
	fmt.Println(s.students.Get(ctx, key))          // [ann] <nil>
}
