package shiviz_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/vclock"
	"github.com/distkit/distkit/vclock/shiviz"
	"github.com/stretchr/testify/require"
)

// randomExecution returns the events of a random run in which messages may be delayed, duplicated
// or lost. It also returns the causal history of each event.
func randomExecution(t testing.TB, rng *rand.Rand, hosts, events int) ([]shiviz.Event, []map[int]bool) {
	ps := make([]*shiviz.Process, hosts)
	state := make([]map[int]bool, hosts)
	for i := range ps {
		ps[i] = newProcess(t, fmt.Sprint("h", i))
		state[i] = map[int]bool{}
	}
	type message struct {
		stamp vclock.Clock
		past  map[int]bool
	}
	var messages []message
	var log []shiviz.Event
	var pasts []map[int]bool
	for n := range events {
		h := rng.IntN(hosts)
		past := map[int]bool{n: true}
		for e := range state[h] {
			past[e] = true
		}
		var stamp vclock.Clock
		if len(messages) > 0 && rng.IntN(2) == 0 {
			m := messages[rng.IntN(len(messages))]
			stamp = ps[h].Receive(m.stamp)
			for e := range m.past {
				past[e] = true
			}
		} else {
			stamp = ps[h].Send()
			messages = append(messages, message{stamp, past})
		}
		state[h] = past
		log = append(log, shiviz.Event{Host: ps[h].ID(), Text: fmt.Sprint(n), Clock: stamp})
		pasts = append(pasts, past)
	}
	return log, pasts
}

// reinterleave returns a random reordering of log that preserves the order of each host's events.
func reinterleave(rng *rand.Rand, log []shiviz.Event) []shiviz.Event {
	byHost := map[string][]shiviz.Event{}
	var order []string
	for _, e := range log {
		byHost[e.Host] = append(byHost[e.Host], e)
		order = append(order, e.Host)
	}
	rng.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	var mixed []shiviz.Event
	for _, h := range order {
		mixed = append(mixed, byHost[h][0])
		byHost[h] = byHost[h][1:]
	}
	return mixed
}

func TestCheckAcceptsExecutions(t *testing.T) {
	require.NoError(t, shiviz.Check(values(nil)))
	for run := range testkit.Seeds(t, 30) {
		rng := rand.New(rand.NewPCG(1, uint64(run)))
		log, _ := randomExecution(t, rng, 2+rng.IntN(4), 80)
		require.NoError(t, shiviz.Check(values(log)))
		require.NoError(t, shiviz.Check(values(reinterleave(rng, log))))
	}
}

func TestConcurrentMatchesHistories(t *testing.T) {
	for run := range testkit.Seeds(t, 20) {
		rng := rand.New(rand.NewPCG(2, uint64(run)))
		log, pasts := randomExecution(t, rng, 4, 60)
		var want, got []string
		for j := range log {
			for i := range j {
				if !pasts[j][i] {
					want = append(want, log[i].Text+"|"+log[j].Text)
				}
			}
		}
		for a, b := range shiviz.Concurrent(values(log)) {
			got = append(got, a.Text+"|"+b.Text)
		}
		require.Equal(t, want, got)
		require.NotEmpty(t, got)
	}
	log, _ := randomExecution(t, rand.New(rand.NewPCG(2, 1)), 4, 60)
	for range shiviz.Concurrent(values(log)) {
		break
	}
}

// withCounter returns a copy of c with the counter for id set to n.
func withCounter(t testing.TB, c vclock.Clock, id string, n uint64) vclock.Clock {
	dots := []vclock.Dot{{ID: id, N: n}}
	for have, m := range c.All() {
		if have != id {
			dots = append(dots, vclock.Dot{ID: have, N: m})
		}
	}
	return makeClock(t, dots...)
}

// Check must detect each kind of impossible event and identify the offending event in its error.
func TestCheckInvalidEvents(t *testing.T) {
	forgeries := map[string]struct {
		forge func(t testing.TB, log []shiviz.Event, i int) bool // modifies log[i], or returns false if it cannot
		want  string
	}{
		"repeated counter": {func(t testing.TB, log []shiviz.Event, i int) bool {
			n := log[i].Clock.Get(log[i].Host)
			log[i].Clock = withCounter(t, log[i].Clock, log[i].Host, n-1)
			return true
		}, "own counter is"},
		"skipped counter": {func(t testing.TB, log []shiviz.Event, i int) bool {
			n := log[i].Clock.Get(log[i].Host)
			log[i].Clock = withCounter(t, log[i].Clock, log[i].Host, n+1)
			return true
		}, "own counter is"},
		"unknown host": {func(t testing.TB, log []shiviz.Event, i int) bool {
			log[i].Clock = withCounter(t, log[i].Clock, "nobody", 1)
			return true
		}, `clock contains event 1 of "nobody", which never happened`},
		"nonexistent future event": {func(t testing.TB, log []shiviz.Event, i int) bool {
			other := "h0"
			if log[i].Host == other {
				other = "h1"
			}
			log[i].Clock = withCounter(t, log[i].Clock, other, 1000)
			return true
		}, "clock contains event 1000 of"},
		"clock goes backward": {func(t testing.TB, log []shiviz.Event, i int) bool {
			var last vclock.Clock
			for _, e := range log[:i] {
				if e.Host == log[i].Host {
					last = e.Clock
				}
			}
			for id := range last.All() {
				if id != log[i].Host {
					log[i].Clock = log[i].Clock.Without(id)
					return true
				}
			}
			return false
		}, "does not descend from"},
		"missing transitive dependency": {func(t testing.TB, log []shiviz.Event, i int) bool {
			for _, seen := range log[:i] {
				c, own := log[i].Clock, seen.Clock.Get(seen.Host)
				if seen.Host == log[i].Host || c.Get(seen.Host) >= own {
					continue
				}
				if c = withCounter(t, c, seen.Host, own); !c.Descends(seen.Clock) {
					log[i].Clock = c
					return true
				}
			}
			return false
		}, "but is not after that event's clock"},
	}
	for name, f := range forgeries {
		t.Run(name, func(t *testing.T) {
			tried := 0
			for run := range testkit.Seeds(t, 40) {
				rng := rand.New(rand.NewPCG(3, uint64(run)))
				log, _ := randomExecution(t, rng, 3, 40)
				i := rng.IntN(len(log))
				if !f.forge(t, log, i) {
					continue
				}
				tried++
				// Later events may depend on the forged one, but Check must report the forged event
				// itself.
				err := shiviz.Check(values(log))
				require.ErrorContains(t, err, fmt.Sprintf("shiviz: event %d, %q of %q", i+1, log[i].Text, log[i].Host))
				require.ErrorContains(t, err, f.want)
			}
			require.Greater(t, tried, 10)
		})
	}
}

// Two events cannot each have happened before the other.
func TestCheckFindsCycles(t *testing.T) {
	both := makeClock(t, vclock.Dot{ID: "a", N: 1}, vclock.Dot{ID: "b", N: 1})
	err := shiviz.Check(slices.Values([]shiviz.Event{{Host: "a", Text: "x", Clock: both}, {Host: "b", Text: "y", Clock: both}}))
	require.ErrorContains(t, err, `shiviz: event 1, "x" of "a" with {"a":1, "b":1}`)
	require.ErrorContains(t, err, "but is not after that event's clock")
}

// Check must attribute a gap to the host that skipped a counter, not to a host that merely saw the
// later event.
func TestCheckAttributesGap(t *testing.T) {
	a1 := vclock.Clock{}.Tick("a")
	a3 := a1.Tick("a").Tick("a")
	err := shiviz.Check(slices.Values([]shiviz.Event{
		{Host: "a", Text: "x", Clock: a1}, {Host: "b", Text: "y", Clock: a3.Tick("b")}, {Host: "a", Text: "z", Clock: a3},
	}))
	require.EqualError(t, err, `shiviz: event 3, "z" of "a" with {"a":3}: own counter is 3, want 2`)
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("a {\"a\":1}\nx\n"))
	f.Add([]byte(shiviz.Header + "a%20b {\"a%20b\":1, \"c\":2}\n\\n\\\\\n"))
	f.Add([]byte("a {\"b\":0}\r\n"))
	f.Add([]byte("a {\"a\":-1}\nx\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		log, err := collect(shiviz.Parse(strings.NewReader(string(data))))
		if err != nil {
			require.ErrorIs(t, err, vclock.ErrCorrupt)
		}
		_ = shiviz.Check(values(log))
		var again strings.Builder
		for _, e := range log {
			again.Write(shiviz.AppendEvent(nil, e))
		}
		back, err := collect(shiviz.Parse(strings.NewReader(again.String())))
		require.NoError(t, err)
		require.Equal(t, log, back)
	})
}
