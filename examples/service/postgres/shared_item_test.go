//go:build unix

package postgres_test

import (
	"context"
	"testing"

	"github.com/distkit/distkit/examples/service/postgres"
	"github.com/distkit/distkit/lru"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const leagueSchema = `
	CREATE TABLE teams (id int PRIMARY KEY, name text NOT NULL);
	CREATE TABLE members (league int, team int REFERENCES teams, PRIMARY KEY (league, team));
	INSERT INTO teams VALUES (1, 'old');
	INSERT INTO members VALUES (1, 1)`

// A team is renamed while it joins a second league. This follows the locking rule in docs/lru/queries.md,
// and shows that the lock taken by the foreign key is not enough.
func TestRenameItemWhileItJoinsGroup(t *testing.T) {
	for _, tc := range []struct {
		name      string
		lock      string
		joinFirst bool
		want      string
	}{
		{"rename first", "FOR SHARE", false, "new"},
		{"join first", "FOR SHARE", true, "new"},
		{"without the lock", "", false, "old"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			ctx, db := t.Context(), connect(t, postgres.NewDatabase(t, leagueSchema))
			names, err := lru.NewGrouped(10, func(ctx context.Context, league, team int) (name string, err error) {
				const sql = "SELECT name FROM teams JOIN members ON team = id WHERE league = $1 AND id = $2"
				err = db.QueryRow(ctx, sql, league, team).Scan(&name)
				return name, err
			}, lru.Backing[int]{})
			require.NoError(t, err)
			nameInNewLeague := func() string {
				name, err := names.Get(ctx, 2, 1)
				require.NoError(t, err)
				return name
			}

			rename := func(tx pgx.Tx) (leagues []int, err error) {
				if _, err := tx.Exec(ctx, "UPDATE teams SET name = 'new' WHERE id = 1"); err != nil {
					return nil, err
				}
				rows, _ := tx.Query(ctx, "SELECT league FROM members WHERE team = 1")
				return pgx.CollectRows(rows, pgx.RowTo[int])
			}
			join := func(tx pgx.Tx) (leagues []int, err error) {
				if _, err := tx.Exec(ctx, "SELECT FROM teams WHERE id = 1 "+tc.lock); err != nil {
					return nil, err
				}
				_, err = tx.Exec(ctx, "INSERT INTO members VALUES (2, 1)")
				return []int{2}, err
			}

			// start runs a write, and returns once it is ready to commit or waits for a lock.
			start := func(write func(pgx.Tx) ([]int, error)) (commit func(), blocked bool) {
				ready, proceed, done := make(chan struct{}, 1), make(chan struct{}), make(chan error, 1)
				go func() {
					done <- names.UpdateStoreMany(ctx, func(ctx context.Context, willChange func(...int)) error {
						return transact(ctx, db, func(tx pgx.Tx) error {
							leagues, err := write(tx)
							willChange(leagues...)
							ready <- struct{}{}
							select {
							case <-proceed:
							case <-ctx.Done():
							}
							return err
						})
					})
				}()
				postgres.Eventually(t, "the write is ready or blocked", func() bool {
					const sql = "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ 'teams|members'"
					require.NoError(t, db.QueryRow(ctx, sql).Scan(&blocked))
					return blocked || len(ready) > 0
				})
				return func() {
					close(proceed)
					require.NoError(t, <-done)
				}, blocked
			}

			// Whenever the locks allow it, the join commits first, and a reader caches the old name.
			var commitJoin, commitRename func()
			var joinWaits bool
			if tc.joinFirst {
				commitJoin, _ = start(join)
				commitRename, _ = start(rename)
			} else {
				commitRename, _ = start(rename)
				commitJoin, joinWaits = start(join)
			}
			if joinWaits {
				commitRename()
				commitJoin()
			} else {
				commitJoin()
				require.Equal(t, "old", nameInNewLeague())
				commitRename()
			}
			assert.Equal(t, tc.want, nameInNewLeague())
		})
	}
}
