package main

import (
	"bufio"
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	passed   = "PASS: no acknowledged write was lost, and no check failed"
	violated = "FAIL: the store violated an invariant; see above"
)

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}

// The verdict must agree with the checks above it.
func TestVerdict(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		report   report
		loseData bool
		want     string
	}{
		"healthy":           {report: report{converged: true}, want: passed},
		"lost writes":       {report: report{converged: true}, loseData: true, want: violated},
		"diverged":          {report: report{}, want: violated},
		"earlier violation": {report: report{converged: true, violations: []Violation{{Invariant: "I4"}}}, want: violated},
		"failed requests":   {report: report{converged: true, failed: 2}, want: "FAIL: 2 client operations failed unexpectedly"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, client := testCluster(t, memoryPlatform(), testSettings)
				d := &driver{client: client, clients: 1, history: newHistory(), exact: newExactUsage()}
				require.NoError(t, d.writeKeysToDelete(t.Context()).Error)
				awaitConvergence(t, cluster)
				if c.loseData {
					cluster, _ = testCluster(t, memoryPlatform(), testSettings) // has none of the writes
				}

				var out strings.Builder
				r := c.report
				r.out = &out
				r.clients = new(hll.Sketch)
				r.sides = make([][]string, 2)
				var err error
				r.final, err = cluster.State()
				require.NoError(t, err)
				r.printVerdict(r.printChecks(cluster, d))
				assert.Equal(t, c.want, lastLine(out.String()))
				assert.Equal(t, c.want == violated, strings.Contains(out.String(), "VIOLATED"), out.String())
			})
		})
	}
}

// A purge removes a tombstone from one node at a time, and can begin just after the replicas have converged.
func TestVerdictDuringPurge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster, client := testCluster(t, memoryPlatform(), testSettings)
		d := &driver{client: client, clients: 1, history: newHistory(), exact: newExactUsage()}
		require.NoError(t, d.writeKeysToDelete(t.Context()).Error)
		require.NoError(t, d.deleteKeys(t.Context()).Error)
		var out strings.Builder
		r := &report{out: &out, clients: new(hll.Sketch), sides: make([][]string, 2)}
		s := &scenario{cluster: cluster, driver: d, report: r}
		require.NoError(t, s.quiesce(t.Context()))

		for _, key := range d.history.deletedKeys() {
			_, err := cluster.Running()[0].Engine().Delete(key)
			require.NoError(t, err)
		}
		assert.NoError(t, r.printChecks(cluster, d))
	})
}

// A script that times out has failed, but one that the user stops has no verdict.
func TestVerdictOfUnfinishedScript(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster, client := testCluster(t, memoryPlatform(), testSettings)
		for _, n := range cluster.Running()[1:] {
			require.NoError(t, cluster.Kill(n.Name())) // a lone survivor never marks the others down
		}
		var out strings.Builder
		s := &scenario{cluster: cluster, driver: &driver{client: client, work: new(Workload)}, report: &report{out: &out, failed: 1}}

		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		require.Error(t, s.run(ctx))
		assert.NotRegexp(t, "PASS|FAIL", out.String())

		require.Error(t, s.run(t.Context()))
		assert.Equal(t, "FAIL: the script could not finish", lastLine(out.String()))
	})
}

// With the dashboard, the program outlives the script, so it must say so and how to quit.
func TestVerdictWithDashboard(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	testkit.SkipUnlessLong(t, "the headless test already runs the whole script")
	ctx, interrupt := context.WithTimeout(t.Context(), 5*time.Minute)
	defer interrupt()
	printed, out := io.Pipe()
	status := make(chan int, 1)
	go func() {
		defer out.Close()
		args := []string{"-duration", "1s", "-items", "100", "-fsync", "off"}
		status <- run(ctx, args, strings.NewReader(""), out, out)
	}()
	var report strings.Builder
	lines := bufio.NewScanner(printed)
	for lines.Scan() {
		report.WriteString(lines.Text() + "\n")
		if strings.Contains(report.String(), passed+"\n"+lines.Text()) {
			interrupt() // on the line after the verdict
		}
	}
	assert.Equal(t, 0, <-status, report.String())
	assert.Regexp(t, passed+`\ntraffic continues at http://\S+ \(Ctrl-C to quit\)\n`, report.String())
}
