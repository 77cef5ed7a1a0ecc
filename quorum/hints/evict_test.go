package hints_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

// Hints for an owner that never recovers can fill the store. Once they expire, they must be evicted
// to make room for any owner's new hints, and reported through WithExpired.
func TestFullStoreEvictsExpiredHints(t *testing.T) {
	expired := map[string]int{}
	dir := t.TempDir()
	opts := []hints.Option{
		hints.WithSync(-1), hints.WithMaxBytes(64<<10, 48<<10), hints.WithMaxAge(time.Hour),
		hints.WithExpired(func(owner string, hints int) { expired[owner] += hints }),
	}
	l := open(t, dir, opts...)
	for name, s := range map[string]interface {
		hints.Store
		Stats() hints.Stats
	}{"log": l, "memory": hints.NewMemory(64 << 10)} {
		clear(expired)
		value := make([]byte, 900)
		at := noon
		stored := 0
		fill := func(owner string) (err error) {
			for range 200 {
				if err = s.PutAt(at, hints.Hint{Owner: owner, Key: "k", Value: value}); err != nil {
					return err
				}
				stored++
			}
			return nil
		}
		require.ErrorIs(t, fill("gone"), hints.ErrFull, name)
		require.ErrorIs(t, fill("other"), hints.ErrFull)
		full := s.Stats().Hints
		at = noon.Add(4 * time.Hour)
		if name == "log" { // eviction must also work after a restart
			require.NoError(t, l.Close())
			l = open(t, dir, opts...)
			s = l
		}
		require.ErrorIs(t, fill("other"), hints.ErrFull, "unexpired hints must not be evicted")
		stats := s.Stats()
		require.Positive(t, stats.Expired)
		require.InDelta(t, full, stats.Hints, float64(full)/2)
		if name == "log" {
			require.EqualValues(t, stats.Expired, expired["gone"]+expired["other"])
		}
		for h := range s.Pending("other") {
			require.Equal(t, at.UnixMilli(), h.At.UnixMilli(), name)
		}
		checkStore(t, s)
	}
}

// Drop must delete all hints for one owner without affecting the others.
func TestDrop(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir, hints.WithMaxBytes(64<<10, 32<<10))
	for _, s := range []interface {
		hints.Store
		Stats() hints.Stats
		Drop(owner string) (int, error)
	}{l, hints.NewMemory(1 << 20)} {
		for i := range 20 {
			put(t, s, "gone", fmt.Sprint(i), string(make([]byte, 1000)))
		}
		put(t, s, "a", "k", "v")
		require.NoError(t, s.Done("gone", pending(s, "gone")[3].ID))
		n, err := s.Drop("gone")
		require.NoError(t, err)
		require.Equal(t, 19, n)
		require.Equal(t, []string{"a"}, s.Owners())
		require.EqualValues(t, 19, s.Stats().Dropped)
		n, err = s.Drop("nobody")
		require.NoError(t, err)
		require.Zero(t, n)
		put(t, s, "gone", "back", "v")
		require.Equal(t, "back=v", keys(s, "gone"))
		checkStore(t, s)
	}
	require.NoError(t, l.Close())
	l = open(t, dir)
	require.Len(t, pending(l, "gone"), 1)
	_, err := new(hints.Log).Drop("a")
	require.NoError(t, err)
}

// After a failed fsync, the kernel may have dropped the dirty pages, and a second fsync would
// falsely report success. The store must return the error to the callers waiting for that fsync and
// switch to a new segment.
func TestFailedSyncStartsNewSegment(t *testing.T) {
	failing := false
	fault := errors.New("input/output error")
	defer hints.SetFsync(func(f *os.File) error {
		if failing {
			return fault
		}
		return f.Sync()
	})()
	dir := t.TempDir()
	l := open(t, dir)
	put(t, l, "a", "1", "")
	failing = true
	require.ErrorIs(t, l.Put(hints.Hint{Owner: "a", Key: "2"}), fault)
	failing = false
	put(t, l, "a", "3", "")
	put(t, l, "a", "4", "")
	require.Len(t, files(t, dir), 2, "the failed sync must start a second segment")
	require.Equal(t, "1= 2= 3= 4=", keys(l, "a"), "hint 2 remains readable even though its sync failed")
	require.ErrorIs(t, l.Close(), fault)
	l = open(t, dir)
	require.Contains(t, keys(l, "a"), "3= 4=")
}

func TestInvalidEvictionOptions(t *testing.T) {
	for want, opt := range map[string]hints.Option{
		"hints: maximum age is 0s, want > 0":          hints.WithMaxAge(0),
		"hints: WithExpired function must not be nil": hints.WithExpired(nil),
	} {
		_, err := hints.Open(t.TempDir(), opt)
		require.EqualError(t, err, want)
	}
}

// While an owner is down, each hint that expires must reach either WithExpired or WithDeadLetters.
func TestExpiredHintsInReplays(t *testing.T) {
	type embedsLog struct{ *hints.Log }
	const stored = 120
	for name, x := range map[string]struct {
		wrap        func(*hints.Log) hints.Store
		deadLetters bool
	}{
		"Log":          {wrap: func(l *hints.Log) hints.Store { return l }},
		"embedded Log": {wrap: func(l *hints.Log) hints.Store { return embedsLog{l} }},
		"dead letters": {wrap: func(l *hints.Log) hints.Store { return l }, deadLetters: true},
	} {
		t.Run(name, func(t *testing.T) {
			var l *hints.Log
			lost, dead := 0, 0
			l = open(t, t.TempDir(), hints.WithSync(-1), hints.WithExpired(func(owner string, n int) {
				require.Equal(t, "a", owner)
				require.Positive(t, n)
				lost += n
				require.EqualValues(t, lost, l.Stats().Expired, "the Log must be unlocked, with the hints deleted")
			}))
			var opts []hints.ReplayOption
			if x.deadLetters {
				opts = append(opts, hints.WithDeadLetters(1, func(hints.Hint, error) error {
					dead++
					return nil
				}))
			}
			down := func(context.Context, hints.Hint) error { return errors.New("connection refused") }

			for minute := range 5*60 + 1 {
				now := noon.Add(time.Duration(minute) * time.Minute)
				if minute < stored {
					require.NoError(t, l.PutAt(now, hints.Hint{Owner: "a", Key: "k", Value: []byte("v")}))
				}
				_ = hints.ReplayAt(t.Context(), now, x.wrap(l), "a", down, opts...)
			}
			require.Zero(t, l.Stats().Hints)
			if x.deadLetters {
				require.Equal(t, stored, dead)
				require.Zero(t, lost)
			} else {
				require.Equal(t, stored, lost)
			}
		})
	}
}

// The sends can take hours, and a process that exits meanwhile must already have scheduled the repair.
func TestExpiredHintsAreReportedBeforeSends(t *testing.T) {
	var reports []int
	l := open(t, t.TempDir(), hints.WithExpired(func(_ string, n int) { reports = append(reports, n) }))
	later := noon.Add(4 * time.Hour)
	for _, at := range []time.Time{noon, noon, later} {
		require.NoError(t, l.PutAt(at, hints.Hint{Owner: "a", Key: "k", Value: []byte("v")}))
	}
	var beforeSend []int
	require.NoError(t, hints.ReplayAt(t.Context(), later, l, "a", func(context.Context, hints.Hint) error {
		beforeSend = reports
		return nil
	}))
	require.Equal(t, []int{2}, beforeSend)
	require.Equal(t, []int{2}, reports)
}
