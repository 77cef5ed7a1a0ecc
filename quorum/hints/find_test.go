package hints_test

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

type finder interface {
	hints.Store
	Find(owner, key string) iter.Seq2[hints.Hint, error]
	Drop(owner string) (int, error)
}

func find(t *testing.T, s finder, owner, key string) (found []hints.Hint) {
	t.Helper()
	for h, err := range s.Find(owner, key) {
		require.NoError(t, err)
		found = append(found, h)
	}
	return found
}

func TestFindAgreesWithPending(t *testing.T) {
	dir := t.TempDir()
	reopen := func() *hints.Log { return open(t, dir, hints.WithSync(-1), hints.WithMaxBytes(1<<20, 16<<10)) }
	for _, s := range []finder{hints.NewMemory(1 << 20), reopen()} {
		random := rand.New(rand.NewPCG(1, 2))
		for step := range testkit.Size(t, 500, 1000) {
			owner := fmt.Sprint("node-", random.IntN(2))
			key := fmt.Sprint(random.IntN(5))
			stored := pending(s, owner)
			switch log, isLog := s.(*hints.Log); {
			case step%400 == 399:
				_, err := s.Drop(owner)
				require.NoError(t, err)
			case step%100 == 50 && isLog:
				require.NoError(t, log.Close())
				s = reopen()
			case random.IntN(3) == 0 && len(stored) > 0:
				require.NoError(t, s.Done(owner, stored[random.IntN(len(stored))].ID))
			default:
				put(t, s, owner, key, fmt.Sprint(step))
			}

			var want []hints.Hint
			for _, h := range slices.Backward(pending(s, owner)) {
				if h.Key == key {
					want = append(want, h)
				}
			}
			require.Equal(t, want, find(t, s, owner, key), "%T, step %d", s, step)
		}
	}
	require.Empty(t, find(t, new(hints.Log), "b", "key"))
	require.Empty(t, find(t, new(hints.Memory), "b", "key"))
}

func TestFindReadsLazily(t *testing.T) {
	l := open(t, t.TempDir(), hints.WithSync(-1))
	for i := range 1000 {
		put(t, l, "b", fmt.Sprint(i%10), fmt.Sprint(i))
	}
	reads := 0
	defer hints.SetReadAt(func(f *os.File, p []byte, at int64) (int, error) {
		reads++
		return f.ReadAt(p, at)
	})()
	require.Empty(t, find(t, l, "b", "absent"))
	for h := range l.Find("b", "3") {
		require.Equal(t, "993", string(h.Value))
		break
	}
	require.Equal(t, 1, reads)
}

func TestDoneDuringFind(t *testing.T) {
	for _, s := range []finder{hints.NewMemory(1 << 20), open(t, t.TempDir(), hints.WithSync(-1))} {
		for range 3 {
			put(t, s, "b", "key", "value")
		}
		var ids []uint64
		for h, err := range s.Find("b", "key") {
			require.NoError(t, err)
			ids = append(ids, h.ID)
			require.NoError(t, s.Done("b", 2))
			require.NoError(t, s.Done("b", h.ID))
		}
		require.Equal(t, []uint64{3, 1}, ids)
	}
}

// Find must report a read error. Otherwise, callers would conclude that the key has no hints.
func TestFindReadError(t *testing.T) {
	l := open(t, t.TempDir(), hints.WithSync(-1))
	put(t, l, "b", "key", "value")
	undo := hints.SetReadAt(func(*os.File, []byte, int64) (int, error) { return 0, syscall.EIO })
	var errs []error
	for _, err := range l.Find("b", "key") {
		errs = append(errs, err)
	}
	undo()
	require.Len(t, errs, 1)
	require.ErrorIs(t, errs[0], syscall.EIO)
	require.Len(t, find(t, l, "b", "key"), 1)
}
