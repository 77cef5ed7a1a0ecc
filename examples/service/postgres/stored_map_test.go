//go:build unix

package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/distkit/distkit/examples/service/postgres"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/smt"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// pageTable stores an smt.StoredMap's pages through a pool or a transaction.
type pageTable struct {
	ctx context.Context
	db  interface {
		Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
		QueryRow(context.Context, string, ...any) pgx.Row
	}
}

func (p pageTable) read(name string) (data []byte, err error) {
	err = p.db.QueryRow(p.ctx, "SELECT data FROM pages WHERE name = $1", name).Scan(&data)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	return data, err
}

func (p pageTable) write(name string, data []byte) (err error) {
	if data == nil {
		_, err = p.db.Exec(p.ctx, "DELETE FROM pages WHERE name = $1", name)
	} else {
		_, err = p.db.Exec(p.ctx, "INSERT INTO pages VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET data = $2", name, data)
	}
	return err
}

// In each round, two writers change the same version of the map. Exactly one of them may commit.
func TestStoredMapWithTwoWriters(t *testing.T) {
	for _, level := range []pgx.TxIsoLevel{pgx.ReadCommitted, pgx.RepeatableRead, pgx.Serializable} {
		t.Run(string(level), func(t *testing.T) {
			const rounds = 40
			ctx := t.Context()
			db := connect(t, postgres.NewDatabase(t, "CREATE TABLE pages (name text PRIMARY KEY, data bytea)"))
			var committed [][]byte
			for round := range rounds {
				var (
					maps [2]*smt.StoredMap
					errs [2]error
					wg   sync.WaitGroup
				)
				key := func(writer int) []byte { return fmt.Append(nil, round, "/", writer) }
				for i := range maps {
					m, err := smt.OpenStored(pageTable{ctx, db}.read)
					require.NoError(t, err)
					require.NoError(t, m.Set(key(i), nil))
					maps[i] = m
				}
				for i, m := range maps {
					wg.Go(func() {
						errs[i] = pgx.BeginTxFunc(ctx, db, pgx.TxOptions{IsoLevel: level}, func(tx pgx.Tx) error {
							pages := pageTable{ctx, tx}
							return m.Flush(pages.read, pages.write)
						})
					})
				}
				wg.Wait()
				for i, err := range errs {
					if err == nil {
						committed = append(committed, key(i))
					} else if level == pgx.ReadCommitted {
						require.ErrorIs(t, err, merkle.ErrProof)
					}
				}
			}
			require.Len(t, committed, rounds)
			m, err := smt.OpenStored(pageTable{ctx, db}.read)
			require.NoError(t, err)
			for _, key := range committed {
				_, ok, err := m.Get(key)
				require.NoError(t, err)
				assert.True(t, ok, "committed key %s is lost", key)
			}
		})
	}
}
