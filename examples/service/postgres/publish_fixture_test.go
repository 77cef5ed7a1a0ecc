//go:build unix

package postgres_test

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/service/postgres"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/mod/sumdb/note"
)

// signedLog is an audit log on a cluster. It keeps every checkpoint that its key has signed, whether or
// not publish returned it. In these tests, a string such as "abc" stands for a log of one-letter entries.
type signedLog struct {
	*postgres.Cluster
	t      *testing.T
	admin  *pgxpool.Pool
	record *memoryRecord
	key    note.Signer

	mu     sync.Mutex
	signed []tlog.Checkpoint
}

func newSignedLog(t *testing.T) *signedLog {
	l := &signedLog{Cluster: postgres.StartCluster(t), t: t, record: &memoryRecord{}, key: newKey(t)}
	l.admin = connect(t, l.DSN)
	l.exec(auditSchema)
	l.exec(`CREATE ROLE signer LOGIN IN ROLE pg_read_all_stats;
		GRANT SELECT, UPDATE ON audit_head TO signer;
		GRANT SELECT ON audit_entries TO signer`)
	return l
}

func newKey(t *testing.T) note.Signer {
	private, _, err := note.GenerateKey(rand.Reader, "example.com/audit")
	require.NoError(t, err)
	key, err := note.NewSigner(private)
	require.NoError(t, err)
	return key
}

// setSyncStandbys changes syncStandbys until the test ends.
func setSyncStandbys(t *testing.T, n int) {
	old := syncStandbys
	t.Cleanup(func() { syncStandbys = old })
	syncStandbys = n
}

func (l *signedLog) exec(sql string) {
	l.admin.Reset() // the primary may have changed
	_, err := l.admin.Exec(l.t.Context(), sql)
	require.NoError(l.t, err)
}

// add appends the entries in one transaction, after running the given statements.
func (l *signedLog) add(entries string, statements ...string) {
	l.admin.Reset()
	ctx := l.t.Context()
	assert.NoError(l.t, pgx.BeginFunc(ctx, l.admin, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, strings.Join(statements, ";"))
		for i := 0; i < len(entries) && err == nil; i++ {
			_, err = appendEntry(ctx, tx, []byte{entries[i]})
		}
		return err
	}))
}

// loadDump replaces the log's entries.
func (l *signedLog) loadDump(entries string) {
	l.add(entries, "UPDATE audit_head SET frontier = NULL", "DELETE FROM audit_entries")
}

// cancelingWaits runs f, and cancels each commit that waits for a stalled standby, as a watchdog would.
func (l *signedLog) cancelingWaits(f func()) {
	db := connect(l.t, l.DSN)
	defer db.Close()
	// Let the last query finish. If it were abandoned, the server could still cancel a later commit.
	var done atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer done.Store(true)
	wg.Go(func() {
		for !done.Load() {
			if l.Stalled() {
				// This fails during a failover.
				_, _ = db.Exec(l.t.Context(), "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
	f()
}

// addUnreplicated stalls the standby, and appends entries that become visible without reaching it.
func (l *signedLog) addUnreplicated(entries string) {
	l.Stall()
	l.cancelingWaits(func() { l.add(entries) })
}

// signedOnly reports whether everything signed so far is a prefix of the entries.
func (l *signedLog) signedOnly(entries string) bool {
	var want tlog.Log
	for i := range len(entries) {
		want.Append([]byte{entries[i]})
	}
	return !slices.ContainsFunc(l.signed, func(c tlog.Checkpoint) bool {
		root, err := want.RootAt(c.Size)
		return err != nil || root != c.Root
	})
}

// signerProcess calls publish. It can pause before any step: a query, a call to the record or signing.
type signerProcess struct {
	note.Signer
	log   *signedLog
	audit auditLog

	pauseIn     int // steps until the pause, or 0 for none
	whilePaused func()
}

func (l *signedLog) newProcess() *signerProcess {
	p := &signerProcess{Signer: l.key, log: l}
	p.audit.db = connect(l.t, l.DSN+" user=signer", func(c *pgx.ConnConfig) { c.Tracer = p })
	return p
}

func (p *signerProcess) publish() error {
	_, err := p.audit.publish(p.log.t.Context(), p, p)
	return err
}

// publishWithPause runs f before the given step, and reports whether publish got that far.
func (p *signerProcess) publishWithPause(step int, f func()) (paused bool) {
	p.pauseIn = step
	p.whilePaused = f
	_ = p.publish() // it may fail, as long as it signs nothing wrong
	return p.pauseIn <= 0
}

func (p *signerProcess) step() {
	p.pauseIn--
	if p.pauseIn == 0 {
		p.whilePaused()
		p.audit.db.Reset() // reconnect, so that a broken idle connection does not end the call
	}
}

func (p *signerProcess) TraceAcquireStart(ctx context.Context, _ *pgxpool.Pool, _ pgxpool.TraceAcquireStartData) context.Context {
	p.step()
	return ctx
}

func (p *signerProcess) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	p.step()
	return ctx
}

func (*signerProcess) TraceAcquireEnd(context.Context, *pgxpool.Pool, pgxpool.TraceAcquireEndData) {}

func (*signerProcess) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func (p *signerProcess) Load(ctx context.Context) (string, error) {
	p.step()
	return p.log.record.Load(ctx)
}

func (p *signerProcess) CompareAndSwap(ctx context.Context, old, next string) error {
	p.step()
	return p.log.record.CompareAndSwap(ctx, old, next)
}

func (p *signerProcess) Sign(text []byte) ([]byte, error) {
	p.step()
	var c tlog.Checkpoint
	assert.NoError(p.log.t, c.UnmarshalText(text))
	p.log.mu.Lock()
	defer p.log.mu.Unlock()
	p.log.signed = append(p.log.signed, c)
	return p.Signer.Sign(text)
}
