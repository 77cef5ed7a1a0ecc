package shiviz_test

import (
	"strings"
	"sync"
	"testing"

	"github.com/distkit/distkit/vclock"
	"github.com/distkit/distkit/vclock/shiviz"
	"github.com/stretchr/testify/require"
)

func newProcess(t testing.TB, id string) *shiviz.Process {
	p, err := shiviz.NewProcess(id)
	require.NoError(t, err)
	return p
}

func makeClock(t testing.TB, dots ...vclock.Dot) vclock.Clock {
	c, err := vclock.Make(dots...)
	require.NoError(t, err)
	return c
}

func TestProcess(t *testing.T) {
	a, b := newProcess(t, "a"), newProcess(t, "b")
	require.Equal(t, "a", a.ID())
	require.Equal(t, vclock.Clock{}, a.Clock())
	require.Equal(t, `{"a":1}`, a.Local().String())
	m := a.Send()
	require.Equal(t, `{"a":2}`, m.String())
	require.Equal(t, `{"a":2, "b":1}`, b.Receive(m).String())
	require.Equal(t, `{"a":2, "b":2}`, b.Receive(m).String(), "receiving the same message twice")
	require.Equal(t, `{"a":2, "b":2}`, b.Clock().String())
}

// A process must not skip counters even if a received clock claims to have seen its future events.
func TestProcessIgnoresForgedOwnCounter(t *testing.T) {
	a := newProcess(t, "a")
	a.Local()
	forged := makeClock(t, vclock.Dot{ID: "a", N: 1 << 62}, vclock.Dot{ID: "x", N: 9})
	require.Equal(t, `{"a":2, "x":9}`, a.Receive(forged).String())
}

func TestNewProcessInvalidID(t *testing.T) {
	_, err := shiviz.NewProcess("")
	require.EqualError(t, err, "shiviz: id must not be empty")
	_, err = shiviz.NewProcess(strings.Repeat("k", 1025))
	require.ErrorContains(t, err, "has 1025 bytes, want at most 1024")
}

func TestZeroProcess(t *testing.T) {
	var p shiviz.Process
	require.Empty(t, p.ID())
	require.Equal(t, vclock.Clock{}, p.Clock())
	const want = "shiviz: method called on a zero Process; use NewProcess"
	require.PanicsWithValue(t, want, func() { p.Local() })
	require.PanicsWithValue(t, want, func() { p.Send() })
	require.PanicsWithValue(t, want, func() { p.Receive(vclock.Clock{}) })
}

// When goroutines share a Process, no counter may be repeated or skipped.
func TestProcessConcurrent(t *testing.T) {
	p, other := newProcess(t, "p"), newProcess(t, "other")
	var mu sync.Mutex
	seen := map[uint64]bool{}
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for i := range 200 {
				var c vclock.Clock
				switch i % 3 {
				case 0:
					c = p.Local()
				case 1:
					c = p.Send()
				default:
					m := other.Send()
					if c = p.Receive(m); !c.Descends(m) {
						t.Errorf("%v does not descend from %v", c, m)
					}
				}
				if !p.Clock().Descends(c) {
					t.Errorf("the clock fell behind %v", c)
				}
				mu.Lock()
				seen[c.Get("p")] = true
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	require.Len(t, seen, 1600)
	require.Equal(t, uint64(1600), p.Clock().Get("p"))
}

// An event that brings no new information from other processes should allocate at most once.
func TestProcessAllocs(t *testing.T) {
	p, o := newProcess(t, "p"), newProcess(t, "o")
	m := o.Send()
	p.Receive(m)
	require.LessOrEqual(t, testing.AllocsPerRun(100, func() { p.Local() }), 1.0)
	require.LessOrEqual(t, testing.AllocsPerRun(100, func() { p.Receive(m) }), 1.0)
}
