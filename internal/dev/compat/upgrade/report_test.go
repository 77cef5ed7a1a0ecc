package upgrade

import (
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// intentionalChanges lists the report groups whose values have deliberately changed since the latest
// release, along with upgrade instructions for operators. A trailing * matches all groups with that prefix.
var intentionalChanges = map[string]string{}

// reportValues maps each group in a report to its lines.
type reportValues map[string][]string

func parseReport(report string) reportValues {
	v, group := reportValues{}, ""
	for line := range strings.Lines(report) {
		line = strings.TrimSuffix(line, "\n")
		if name, ok := strings.CutPrefix(line, "== "); ok {
			group = name
		} else {
			v[group] = append(v[group], line)
		}
	}
	return v
}

// differences returns the groups in old that have changed, with a description of the first
// differing line in each.
func differences(old, now reportValues) map[string]string {
	diffs := map[string]string{}
	for group := range old {
		a, b := old[group], now[group]
		if slices.Equal(a, b) {
			continue
		}
		line := 0
		for line < min(len(a), len(b)) && a[line] == b[line] {
			line++
		}
		at := func(lines []string) string {
			if line < len(lines) {
				return lines[line]
			}
			return "nothing more"
		}
		diffs[group] = fmt.Sprintf("line %d\n\trelease: %s\n\tpresent: %s", line+1, at(a), at(b))
	}
	return diffs
}

// unexpectedChanges returns an error message for each differing group that is not listed in
// changed, and for each entry in changed that matches no differing group.
func unexpectedChanges(diffs, changed map[string]string) []string {
	var problems []string
	used := map[string]bool{}
	for _, group := range slices.Sorted(maps.Keys(diffs)) {
		known := false
		for name := range changed {
			prefix, all := strings.CutSuffix(name, "*")
			if group == name || all && strings.HasPrefix(group, prefix) {
				known, used[name] = true, true
			}
		}
		if !known {
			problems = append(problems, fmt.Sprintf("%s differs in %s", group, diffs[group]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(changed)) {
		if !used[name] {
			problems = append(problems, name+" has not changed: take it out of the list")
		}
	}
	return problems
}

// The current code must compute the same values as the latest release, except for the groups in
// intentionalChanges.
func TestComputedValuesUnchanged(t *testing.T) {
	p := buildCompat(t)
	var reports [2]reportValues
	for i, program := range []string{p.old, p.new} {
		reports[i] = parseReport(repo.Output(t, exec.Command(program, "-compat.peer=report")))
		require.Greater(t, len(reports[i]), 70, "groups")
	}
	for _, problem := range unexpectedChanges(differences(reports[0], reports[1]), intentionalChanges) {
		t.Error(problem)
	}
}

func TestDifferences(t *testing.T) {
	old := parseReport("== ring/zones\nowners of key0: [a b]\nowners of key1: [b c]\n== hash/plain\nof 0 bytes: 7\n")
	assert.Empty(t, differences(old, old))
	for name, c := range map[string]struct {
		now  string
		want map[string]string
	}{
		"different owner": {
			"== ring/zones\nowners of key0: [a b]\nowners of key1: [c b]\n== hash/plain\nof 0 bytes: 7\n",
			map[string]string{"ring/zones": "line 2\n\trelease: owners of key1: [b c]\n\tpresent: owners of key1: [c b]"},
		},
		"missing line": {
			"== ring/zones\nowners of key0: [a b]\n== hash/plain\nof 0 bytes: 7\n",
			map[string]string{"ring/zones": "line 2\n\trelease: owners of key1: [b c]\n\tpresent: nothing more"},
		},
		"missing group": {
			"== ring/zones\nowners of key0: [a b]\nowners of key1: [b c]\n",
			map[string]string{"hash/plain": "line 1\n\trelease: of 0 bytes: 7\n\tpresent: nothing more"},
		},
	} {
		assert.Equal(t, c.want, differences(old, parseReport(c.now)), name)
	}
}

func TestUnexpectedChanges(t *testing.T) {
	diffs := map[string]string{"ring/ring-some-zones": "line 1", "ring/envoy": "line 2"}
	assert.Equal(t, []string{"ring/envoy differs in line 2", "ring/ring-some-zones differs in line 1"}, unexpectedChanges(diffs, nil))
	assert.Empty(t, unexpectedChanges(diffs, map[string]string{"ring/envoy": "why", "ring/ring-some*": "why"}))
	assert.Equal(t, []string{"ring/ring-some-zones differs in line 1", "hash/plain has not changed: take it out of the list"},
		unexpectedChanges(diffs, map[string]string{"ring/envoy": "why", "hash/plain": "why"}))
}
