package upgrade

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// connect runs two compat test binaries with the given parts, piping each one's stdout to the
// other's stdin. It returns their stderr output.
func connect(t *testing.T, programs, parts [2]string) (logs [2]string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var (
		cmds   [2]*exec.Cmd
		stderr [2]bytes.Buffer
		ends   []*os.File
	)
	for i := range cmds {
		cmds[i] = exec.CommandContext(ctx, programs[i], "-compat.peer="+parts[i])
		cmds[i].Stderr = &stderr[i]
	}
	for i := range cmds {
		r, w, err := os.Pipe()
		require.NoError(t, err)
		cmds[i].Stdout, cmds[1-i].Stdin = w, r
		ends = append(ends, r, w)
	}
	for _, cmd := range cmds {
		require.NoError(t, cmd.Start())
	}
	for _, f := range ends { // so that each process sees EOF when the other exits
		require.NoError(t, f.Close())
	}
	var failed bool
	for _, cmd := range cmds {
		failed = cmd.Wait() != nil || failed
	}
	for i := range cmds {
		logs[i] = stderr[i].String()
		if failed {
			t.Errorf("%s: %v\n%s", parts[i], cmds[i].ProcessState, logs[i])
		}
	}
	return logs
}

// parts returns the names of the parts that a binary supports.
func parts(t *testing.T, program string) []string {
	return strings.Fields(repo.Output(t, exec.Command(program, "-compat.peer=list")))
}

// Merkle sync between a release and the current code must find all differences, regardless of which
// side initiates.
func TestSync(t *testing.T) {
	p, tested := buildCompat(t), 0
	for _, part := range parts(t, p.old) {
		name, ok := strings.CutPrefix(part, "sync-initiator-")
		if !ok {
			continue
		}
		tested++
		for direction, pair := range p.pairs() {
			t.Run(fmt.Sprint(name, " ", direction), func(t *testing.T) {
				logs := connect(t, pair, [2]string{part, "sync-responder-" + name})
				t.Log(strings.TrimSpace(logs[0]))
			})
		}
	}
	assert.GreaterOrEqual(t, tested, 10)
}

// In a mixed-version cluster, every node must observe the same joins, failures, restarts and
// departures as in a cluster that runs only the release.
func TestGossip(t *testing.T) {
	p, plain := buildCompat(t), [2]string{"gossip-first", "gossip-second"}
	want := connect(t, [2]string{p.old, p.old}, plain)
	for _, event := range []string{
		`all have joined: first-0 alive 1 "zone first", first-1 alive 2 "zone first", first-2 alive 3 "zone first", second-0 alive`,
		`down: first-0 alive 1 "zone first", first-1 alive 2 "zone first", first-2 down`,
	} {
		assert.Contains(t, want[0], event)
		assert.Contains(t, want[1], event)
	}
	for direction, pair := range p.pairs() {
		assert.Equal(t, want, connect(t, pair, plain), direction)
		naming := plain
		naming[slices.Index(pair[:], p.new)] += "-naming"
		assert.Equal(t, want, connect(t, pair, naming), "%s, with a cluster name on the new side only", direction)
		contacts := plain
		contacts[slices.Index(pair[:], p.new)] += "-contacts"
		assert.Equal(t, want, connect(t, pair, contacts), "%s, with addresses and metadata on the new side only", direction)
		both := [2]string{"gossip-first-contacts", "gossip-second-contacts"}
		assert.Equal(t, want, connect(t, pair, both), "%s, with addresses and metadata on both sides", direction)
		named := [2]string{"gossip-first-named", "gossip-second-named"}
		assert.Equal(t, want, connect(t, pair, named), "%s, in a named cluster", direction)
	}
}

// In a mixed-version cluster, replaceable members must leave automatically after staying down,
// survive a Leave call by another node, and be able to reuse a forgotten node's name.
func TestGossipDepartures(t *testing.T) {
	p, roles := buildCompat(t), [2]string{"gossip-first-replaceable", "gossip-second-replaceable"}
	want := connect(t, [2]string{p.old, p.old}, roles)
	for _, event := range []string{
		`is down: first-0 alive 1 "zone first", first-1 alive 2 "zone first", second-0 alive`,
		`changed: first-0 alive 1 "zone first", first-1 alive 7 "zone new", first-2 alive 3`,
		`forgotten: first-0 alive 1 "zone first", first-1 alive 7 "zone new", second-0 alive`,
		`names: first-0 alive 1 "zone first", first-1 alive 7 "zone new", first-2 alive 9`,
	} {
		assert.Contains(t, want[0], event)
		assert.Contains(t, want[1], event)
	}
	for direction, pair := range p.pairs() {
		assert.Equal(t, want, connect(t, pair, roles), direction)
	}
}

// A coordinator must interpret responses from the other version's replicas exactly as it would if
// both ran the release.
func TestHTTPQuorum(t *testing.T) {
	p, roles := buildCompat(t), [2]string{"httpquorum-coordinator", "httpquorum-replicas"}
	want := connect(t, [2]string{p.old, p.old}, roles)
	assert.Contains(t, want[0], `read: value "value", absent false, failed false`)
	for direction, pair := range p.pairs() {
		assert.Equal(t, want[0], connect(t, pair, roles)[0], direction)
	}
}

// An empty node must copy every row from the other version's replicas, one of which is marked too.
func TestHTTPQuorumRefill(t *testing.T) {
	p, roles := buildCompat(t), [2]string{"httpquorum-refill", "httpquorum-sources"}
	for direction, pair := range p.pairs() {
		assert.Equal(t, "statuses [200], 1003 rows, equal true, readable true\n", connect(t, pair, roles)[0], direction)
	}
}

// AwaitRepair must understand the other version's replies.
func TestHTTPQuorumAwait(t *testing.T) {
	p, roles := buildCompat(t), [2]string{"httpquorum-await", "httpquorum-repairing"}
	pairs := p.pairs()
	if !slices.Contains(parts(t, p.old), roles[0]) { // TestAwaitRepairDuringUpgrade covers such a release
		pairs = map[string][2]string{"new to new": {p.new, p.new}}
	}
	for direction, pair := range pairs {
		t.Run(direction, func(t *testing.T) {
			t.Parallel() // the call takes 30 seconds
			const want = "too few to retire one: true\na has \"value\"\nb has \"value\"\ngröße has \"value\"\n"
			assert.Equal(t, want, connect(t, pair, roles)[0])
		})
	}
}

// A node must discover a seed running the other version, exchange addresses and metadata with it,
// and notify it when leaving.
func TestHTTPGossip(t *testing.T) {
	p, roles := buildCompat(t), [2]string{"httpgossip-seed", "httpgossip-visitor"}
	want := [2]string{
		`visitor has metadata "größe visitor", and its address is right: true` + "\nvisitor has left\n",
		`seed has metadata "größe seed", and its address is right: true` + "\n",
	}
	for direction, pair := range p.pairs() {
		assert.Equal(t, want, connect(t, pair, roles), direction)
		summaries := [2]string{roles[0], "httpgossip-visitor-summaries"}
		assert.Equal(t, want, connect(t, pair, summaries), "%s, with summaries", direction)
	}
}
