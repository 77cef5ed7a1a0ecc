package testkit_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
)

// recordingTB is a testing.TB that captures log output.
type recordingTB struct {
	testing.TB
	failed bool
	lines  []string
}

func (l *recordingTB) Failed() bool { return l.failed }

func (l *recordingTB) Logf(format string, args ...any) {
	l.lines = append(l.lines, fmt.Sprintf(format, args...))
}

func TestSeedsLogsFirstFailure(t *testing.T) {
	for name, c := range map[string]struct {
		atThree func(*recordingTB)
		want    []string
	}{
		"no failure": {func(*recordingTB) {}, nil},
		"assert":     {func(l *recordingTB) { l.failed = true }, []string{"failed with seed 3"}},
		"require":    {func(*recordingTB) { runtime.Goexit() }, []string{"failed with seed 3"}},
	} {
		l := &recordingTB{TB: t}
		var test sync.WaitGroup
		test.Go(func() {
			for seed := range testkit.Seeds(l, 9) {
				if seed == 3 {
					c.atThree(l)
				}
				if seed == 7 {
					break
				}
			}
		})
		test.Wait()
		assert.Equal(t, c.want, l.lines, name)
	}
}

func TestAmountCoversAllMagnitudes(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	ones, digits := 0, map[int]bool{}
	for range 2000 {
		n := testkit.Amount(rnd, int64(1e9))
		digits[len(fmt.Sprint(n))] = true
		if n == 1 {
			ones++
		}
	}
	assert.Len(t, digits, 9)
	assert.Greater(t, ones, 100)
	assert.Zero(t, testkit.Amount(rnd, 1))
}
