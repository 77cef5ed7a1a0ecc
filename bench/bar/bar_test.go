package bar

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// sleepSetup returns a Setup whose i-th operation sleeps for delay(i).
func sleepSetup(delay func(i int) time.Duration) Setup {
	return func() Op {
		return func(i int) uint64 {
			time.Sleep(delay(i))
			return 1
		}
	}
}

func constantSetup(d time.Duration) Setup { return sleepSetup(func(int) time.Duration { return d }) }

func TestReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		peers := Peers{"slow": constantSetup(9 * ms), "quick": constantSetup(2 * ms)}
		s := Suite{Package: "sleep", Rows: []Row{
			{Name: "wins", Ours: constantSetup(ms), Peers: peers},
			{Name: "loses", Ours: constantSetup(3 * ms), Peers: peers},
			{Name: "loses for a reason", Ours: constantSetup(3 * ms), Peers: peers, Note: "why"},
			{Name: "for the same", Ours: constantSetup(3 * ms), Peers: peers, Note: "why"},
			{Name: "not selected", Ours: constantSetup(3 * ms), Peers: peers},
		}, Tables: []Table{{"bytes", func() [][]string { return [][]string{{"n"}, {"1"}} }}, {"not selected", nil}}}
		var out strings.Builder
		lost := Report(&out, s, Options{Match: regexp.MustCompile("^[^n]"), Runs: 3, Rounds: 2})
		assert.Equal(t, []string{"sleep: loses"}, lost)
		assert.Equal(t, `
## sleep

| operation | distkit | fastest alternative | ratio | ratio range | allocs/op | note |
|---|---|---|---|---|---|---|
| wins | 1.0 ms | quick 2.0 ms | 0.50x | 0.50 to 0.50 | 0 |  |
| loses | 3.0 ms | quick 2.0 ms | 1.5x | 1.5 to 1.5 | 0 |  |
| loses for a reason | 3.0 ms | quick 2.0 ms | 1.5x | 1.5 to 1.5 | 0 | why |
| for the same | 3.0 ms | quick 2.0 ms | 1.5x | 1.5 to 1.5 | 0 | as above |

### bytes

| n |
|---|
| 1 |
`, out.String())
	})
}

var allocSink []byte

// Rare pauses are discarded as noise if a row does not allocate. If it does, they count, because
// they could be garbage collections. The operations are short so that a round has enough of them to
// make the runtime's own allocations, such as for a new thread, negligible.
func TestMeasureWithRarePauses(t *testing.T) {
	for size, want := range map[int]float64{0: 1, 64: 2} {
		synctest.Test(t, func(t *testing.T) {
			pausing := sleepSetup(func(i int) time.Duration {
				allocSink = make([]byte, size)
				if i%10_000 == 9999 {
					return 101 * time.Millisecond
				}
				return 10 * time.Microsecond
			})
			r := Row{Ours: pausing, Peers: Peers{"steady": constantSetup(10 * time.Microsecond)}}.measure(15)
			assert.InDelta(t, want, r.ratio(), 0.1, "%d bytes", size)
		})
	}
}

func TestMeasureExcludesWarmUpAllocations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		warming := sleepSetup(func(i int) time.Duration {
			allocSink = make([]byte, 64)
			if i < 10_000 {
				allocSink = make([]byte, 64)
			}
			return 10 * time.Microsecond
		})
		r := Row{Ours: warming, Peers: Peers{"steady": constantSetup(10 * time.Microsecond)}}.measure(2)
		assert.InDelta(t, 1, r.allocs, 0.1)
	})
}

func TestDurationFormat(t *testing.T) {
	for ns, want := range map[float64]string{0.0153: "0.015 ns", 9.96: "10 ns", 63.4: "63 ns", 121: "120 ns", 996: "1.0 µs", 2.5e9: "2.5 s"} {
		assert.Equal(t, want, duration(ns))
	}
}

func TestKeys(t *testing.T) {
	k := Sequence(100)
	assert.Equal(t, "user:0000000000000000042", k.String(42))
	assert.Equal(t, []byte(k.String(42)), k.Bytes(128+42))
}
