package errlog

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// every calls f once per period, for the given time.
func every(period, total time.Duration, f func(i int)) {
	for i := range int(total / period) {
		f(i)
		time.Sleep(period)
	}
}

// tally returns the number of entries with each value of an attribute.
func tally(entries []entry, attribute string) map[string]int {
	lines := map[string]int{}
	for _, e := range entries {
		lines[e[attribute]]++
	}
	return lines
}

func failCache(i int, err error) { Print(fmt.Sprint("lru: ", i), "failed", err) }

func TestCausesHaveTheirOwnCounts(t *testing.T) {
	var got []string
	for _, e := range entriesOf(t, func() {
		every(50*time.Millisecond, 15*time.Second, func(i int) {
			failCache(0, Text("no rows"))
			if i%20 == 1 {
				failCache(0, Text("refused"))
			}
		})
	}) {
		got = append(got, e["cause"]+" "+e["count"])
	}
	assert.Equal(t, []string{"no rows 1", "refused 1", "no rows 200", "refused 10"}, got)
}

func TestSimultaneousSources(t *testing.T) {
	assert.Equal(t, map[string]int{"0": 1, "1": 1, "2": 1}, tally(entriesOf(t, func() {
		var running sync.WaitGroup
		for i := range 3 {
			running.Go(func() { failCache(i, io.EOF) })
		}
		running.Wait()
	}), "component"))
}

func TestSourcesTakeTurns(t *testing.T) {
	for _, sources := range []int{2, 5, 60} {
		entries := entriesOf(t, func() {
			every(time.Second, 10*time.Minute, func(int) {
				for i := range sources {
					failCache(i, io.EOF)
				}
			})
		})
		lines := tally(entries, "component")
		assert.Len(t, lines, sources)
		for _, n := range lines {
			assert.GreaterOrEqual(t, n, 60*2/sources, "%d sources", sources)
		}
	}
}

// Busy sources take each free slot as soon as it appears, so a rare failure is never the first to ask.
func TestRareSourceAmongBusyOnes(t *testing.T) {
	entries := entriesOf(t, func() {
		every(time.Second, 10*time.Minute, func(tick int) {
			for i := range 20 {
				failCache(i, io.EOF)
			}
			if tick%120 == 5 {
				failCache(99, io.EOF)
			}
		})
	})
	assert.GreaterOrEqual(t, tally(entries, "component")["99"], 4)
}

func TestFloodLeavesRoom(t *testing.T) {
	for name, flood := range map[string]func(i int){
		"many sources":   func(i int) { failCache(i, io.EOF) },
		"changing cause": func(i int) { failCache(0, &Panic{Value: i}) },
	} {
		entries := entriesOf(t, func() {
			for i := range 1000 {
				flood(i)
			}
			failCache(-1, Text("disk full"))
		})
		assert.Len(t, entries, maxLines, name)
		assert.Equal(t, 1, tally(entries, "cause")["disk full"], name)
	}
}

func TestChangingCauseHidesNoSteadyOne(t *testing.T) {
	entries := entriesOf(t, func() {
		every(100*time.Millisecond, time.Minute, func(i int) {
			failCache(0, Text(strconv.Itoa(i)))
			if i%10 == 9 {
				failCache(0, io.EOF)
			}
		})
	})
	assert.Len(t, entries, 6*3)
	assert.GreaterOrEqual(t, tally(entries, "cause")["EOF"], 3)
}

func TestChangingPort(t *testing.T) {
	entries := entriesOf(t, func() {
		every(time.Second, time.Minute, func(i int) {
			failCache(0, &net.OpError{Op: "read", Net: "tcp", Source: &net.TCPAddr{Port: 40000 + i}, Addr: &net.TCPAddr{Port: 5432}, Err: syscall.ECONNRESET})
		})
	})
	assert.Equal(t, map[string]int{"read tcp :5432: " + syscall.ECONNRESET.Error(): 6}, tally(entries, "cause"))
}

// The sources that an ended outage left waiting neither delay a new failure nor stay in memory.
func TestAfterOutage(t *testing.T) {
	entries := entriesOf(t, func() {
		for i := range 1000 {
			failCache(i, io.EOF)
		}
		time.Sleep(interval)
		failCache(-1, io.EOF)
		time.Sleep(2 * maxIdle)
		failCache(5, io.EOF)
	})
	assert.Len(t, entries, 7)
	assert.Equal(t, "-1", entries[3]["component"])
	assert.Equal(t, entry{"level": "WARN", "msg": "lru: failed", "component": "5", "cause": "EOF", "count": "1"}, entries[6])
	for _, throttle := range throttles {
		assert.Len(t, throttle.sources, 1)
	}
}

func TestCapWithRandomFailures(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	entries := entriesOf(t, func() {
		every(10*time.Millisecond, 100*time.Second, func(int) { failCache(random.IntN(50), Text(strconv.Itoa(random.IntN(50)))) })
	})
	assert.Len(t, entries, 10*maxLines)
}

// The sources fail in the same order each time, so the first ones always find room.
func TestInfrequentSourcesTakeTurns(t *testing.T) {
	for _, period := range []time.Duration{30 * time.Second, 2 * time.Minute, 30 * time.Minute} {
		entries := entriesOf(t, func() {
			every(period, 10*period, func(int) {
				for i := range 2 * 8 {
					failCache(i/2, io.EOF)
				}
			})
		})
		assert.Len(t, tally(entries, "component"), 8, "every %v", period)
	}
}

func TestSourcesWithChangingCausesTakeTurns(t *testing.T) {
	entries := entriesOf(t, func() {
		every(100*time.Millisecond, time.Minute, func(tick int) {
			for i := range 10 {
				failCache(i, Text(strconv.Itoa(tick)))
			}
		})
	})
	assert.Len(t, tally(entries, "component"), 10)
}

// The sources that an ended outage left waiting do not take a later outage's lines.
func TestSecondOutage(t *testing.T) {
	entries := entriesOf(t, func() {
		for i := range 1000 {
			failCache(i, io.EOF)
		}
		time.Sleep(2 * time.Minute)
		for i := range 3 {
			failCache(i, io.EOF)
		}
	})
	assert.Equal(t, map[string]int{"0": 2, "1": 2, "2": 2}, tally(entries, "component"))
}
