package main

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The output is deterministic, so the test compares exact numbers.
func TestDemoOutput(t *testing.T) {
	var out, stderr strings.Builder
	require.NoError(t, run(nil, nil, &out, &stderr))
	assert.Regexp(t, `^router: using demo data .*- to read standard input\n$`, stderr.String())
	lines := strings.Split(strings.TrimSuffix(out.String(), "\n"), "\n")
	require.Len(t, lines, 27)
	assert.Equal(t, "400000 keys. With hash mod n, a key with hash 10 is on node 2 of 4. When one node leaves, it moves to node 1 of 3.", lines[0])
	assert.Contains(t, out.String(), `
100 nodes, 1 joins        moved    excess    busiest node
  ideal                   0.99%     0.00%
  hash mod n             98.99%    97.99%    1.03x mean
  ring                    1.01%     0.00%    1.09x mean
  ring within 5%          1.17%     0.16%    1.08x mean
  rendezvous              1.01%     0.00%    1.03x mean
  maglev                  1.54%     0.55%    1.05x mean
`)
}

// The fraction of keys that move matches the theory. With hash modulo n, only 25% of keys stay in
// place when going from 4 nodes to 3, and 1% when going from 100 to 101. Ring and rendezvous never
// move a key between two surviving nodes.
func TestKeyMovement(t *testing.T) {
	hashes, err := readKeys(nil, nil)
	require.NoError(t, err)
	hashes = hashes[:20_000]
	for _, r := range routers {
		leaves, err := compare(r, hashes, nodeNames(4), nodeNames(4)[1:])
		require.NoError(t, err)
		joins, err := compare(r, hashes, nodeNames(100), nodeNames(101))
		require.NoError(t, err)
		switch r.name {
		case "hash mod n":
			assert.InDelta(t, 3./4, leaves.moved, 0.02)
			assert.InDelta(t, 100./101, joins.moved, 0.02)
		case "ring", "rendezvous":
			assert.Zero(t, leaves.excess, r.name)
			assert.Zero(t, joins.excess, r.name)
			fallthrough
		default:
			assert.InDelta(t, 1./4, leaves.moved, 0.04, r.name)
			assert.InDelta(t, 1./101, joins.moved, 0.008, r.name)
		}
	}
}

func TestKeysFromLines(t *testing.T) {
	var out, stderr strings.Builder
	require.NoError(t, run([]string{"-"}, strings.NewReader("a\r\n\r\nb\rc\n"), &out, &stderr))
	assert.Empty(t, stderr.String())
	assert.Contains(t, out.String(), "3 keys.")
}

func TestErrors(t *testing.T) {
	assert.ErrorContains(t, run([]string{"x"}, nil, nil, io.Discard), "open x")
	assert.EqualError(t, run([]string{"-"}, strings.NewReader(""), nil, io.Discard), "no keys")
	failed := errors.New("broken")
	assert.ErrorIs(t, run([]string{"-"}, iotest.ErrReader(failed), nil, io.Discard), failed)
}

func TestFlagAfterArgument(t *testing.T) {
	require.ErrorContains(t, run([]string{"input.txt", "-h"}, nil, io.Discard, io.Discard), "flags come first")
}

func TestRepeatedKeys(t *testing.T) {
	var want, got strings.Builder
	require.NoError(t, run([]string{"-"}, strings.NewReader("a\nb\n"), &want, io.Discard))
	require.NoError(t, run([]string{"-"}, strings.NewReader("a\nb\na\na\n"), &got, io.Discard))
	assert.Equal(t, want.String(), got.String())
}
