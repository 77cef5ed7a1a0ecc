package hints_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

// model is a minimal reference implementation of a hint store.
type model struct{ hints []hints.Hint }

func (m *model) pending(owner string) []hints.Hint {
	var out []hints.Hint
	for _, h := range m.hints {
		if h.Owner == owner {
			out = append(out, h)
		}
	}
	return out
}

func TestStoresAgainstModel(t *testing.T) {
	dir := t.TempDir()
	small := []hints.Option{hints.WithSync(-1), hints.WithMaxBytes(8<<10, 4<<10)}
	for name, reopen := range map[string]func(old hints.Store) hints.Store{
		"memory": func(old hints.Store) hints.Store {
			if old == nil {
				return hints.NewMemory(4 << 10)
			}
			return old
		},
		"log": func(old hints.Store) hints.Store {
			if old != nil {
				require.NoError(t, old.Close())
			}
			return open(t, dir, small...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(1, 2))
			s := reopen(nil)
			var m model
			next := uint64(1)
			rejected := 0
			for i := range 4000 {
				owner := fmt.Sprint("node-", rng.IntN(4))
				switch op := rng.IntN(100); {
				case op < 50:
					value := make([]byte, rng.IntN(100))
					err := s.PutAt(noon, hints.Hint{Owner: owner, Key: fmt.Sprint(i), Value: value})
					if err != nil {
						require.ErrorIs(t, err, hints.ErrFull)
						require.Equal(t, m.pending(owner), pending(s, owner), "a rejected hint must not be stored")
						rejected++
						continue
					}
					m.hints = append(m.hints, hints.Hint{Owner: owner, Key: fmt.Sprint(i), Value: value, At: noon})
					list := pending(s, owner)
					id := list[len(list)-1].ID
					require.GreaterOrEqual(t, id, next, "IDs must not be reused")
					m.hints[len(m.hints)-1].ID = id
					next = id + 1
				case op < 98 && len(m.hints) > 0:
					j := rng.IntN(min(len(m.hints), 1+rng.IntN(20)))
					h := m.hints[j]
					require.NoError(t, s.Done(h.Owner, h.ID))
					require.NoError(t, s.Done(h.Owner, h.ID), "Done must be idempotent")
					m.hints = slices.Delete(m.hints, j, j+1)
				default:
					s = reopen(s)
				}
				if i%40 == 0 {
					for n := range 4 {
						owner := fmt.Sprint("node-", n)
						require.Equal(t, m.pending(owner), pending(s, owner))
					}
					checkStore(t, s.(interface {
						hints.Store
						Stats() hints.Stats
					}))
				}
			}
			require.Positive(t, rejected, "the store must fill up")
			require.NoError(t, s.Close())
		})
	}
}

func TestPutAndDoneDuringPending(t *testing.T) {
	for name, s := range map[string]hints.Store{"memory": hints.NewMemory(1 << 20), "log": open(t, t.TempDir())} {
		for i := range 50 {
			put(t, s, "a", fmt.Sprint(i), "")
		}
		seen := 0
		for h := range s.Pending("a") {
			require.NoError(t, s.Done("a", h.ID))
			require.NoError(t, s.Done("a", h.ID+1)) // the loop must skip this hint
			put(t, s, "a", "later", "")
			seen++
		}
		require.Equal(t, 25, seen, name)
		require.Len(t, pending(s, "a"), 25)
		for range s.Pending("a") {
			break
		}
		require.Empty(t, pending(s, "nobody"))
	}
}

func TestZeroValueStores(t *testing.T) {
	for _, s := range []hints.Store{new(hints.Memory), new(hints.Log)} {
		require.Empty(t, s.Owners())
		require.Empty(t, pending(s, "a"))
		require.NoError(t, s.Done("a", 1))
	}
	require.PanicsWithValue(t, "hints: PutAt called on a zero Memory; use NewMemory", func() { _ = new(hints.Memory).Put(hints.Hint{}) })
	require.PanicsWithValue(t, "hints: PutAt called on a zero Log; use Open", func() { _ = new(hints.Log).Put(hints.Hint{}) })
	require.Equal(t, hints.Stats{}, new(hints.Memory).Stats())
	require.Equal(t, hints.Stats{}, new(hints.Log).Stats())
	require.NoError(t, new(hints.Memory).Close())
	require.NoError(t, new(hints.Log).Close())
}

func TestInvalidOpenAndPutArguments(t *testing.T) {
	_, err := hints.Open(t.TempDir(), hints.WithMaxBytes(0, 5))
	require.ErrorContains(t, err, "maximum size is 0 bytes in total and 5 bytes per owner, want > 0")
	_, err = hints.Open(t.TempDir(), hints.WithKnownOwner(nil))
	require.ErrorContains(t, err, "WithKnownOwner function must not be nil")
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	_, err = hints.Open(file)
	require.Error(t, err)
	require.ErrorContains(t, hints.NewMemory(100).Put(hints.Hint{Key: "k"}), "hint has no owner")
	require.ErrorContains(t, open(t, t.TempDir()).Put(hints.Hint{Key: "k"}), "hint has no owner")
}

// Owners can come from a request, whose sender sees the error.
func TestErrorsWithLongNames(t *testing.T) {
	long := strings.Repeat("x", 1000)
	l := open(t, t.TempDir(), hints.WithKnownOwner(func(string) bool { return false }))
	require.ErrorContains(t, l.Put(hints.Hint{Owner: long}), `owner "`+long[:100]+`" was rejected`)
}
