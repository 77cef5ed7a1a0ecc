package tlog_test

import (
	"bytes"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Leaves and inner nodes are hashed with different prefixes, so an attacker who controls the
// entries cannot construct a two-entry log with the same root as a four-entry log.
func TestSecondPreimage(t *testing.T) {
	_, d := newLogAndReference(4)
	left, right := referenceNode(d[0], d[1]), referenceNode(d[2], d[3])
	forged := tlog.NewLog()
	for _, pair := range [][2]merkle.Hash{{d[0], d[1]}, {d[2], d[3]}} {
		forged.Append(append(pair[0][:], pair[1][:]...))
	}
	assert.NotEqual(t, d.mth(), forged.Root())
	// Given the wrong size (2), VerifyInclusion accepts an inner node as a leaf hash. This is why
	// verifiers must compute leaf hashes from the entries themselves.
	assert.NoError(t, tlog.VerifyInclusion(d.mth(), 2, 0, left, []merkle.Hash{right}))
	assert.NotEqual(t, left, tlog.LeafHash(append(d[0][:], d[1][:]...)))
}

// Trees that pad a level by duplicating the last leaf give [A,B,C] and [A,B,C,C] the same root
// (CVE-2012-2459). A Log must not.
func TestDuplicateLastLeaf(t *testing.T) {
	three, four := tlog.NewLog(), tlog.NewLog()
	for _, e := range []string{"A", "B", "C"} {
		three.Append([]byte(e))
		four.Append([]byte(e))
	}
	four.Append([]byte("C"))
	assert.NotEqual(t, three.Root(), four.Root())
}

func TestLeafHash(t *testing.T) {
	for n := range 600 {
		e := bytes.Repeat([]byte{byte(n)}, n)
		require.Equal(t, referenceLeaf(e), tlog.LeafHash(e), n)
	}
	assert.Equal(t, referenceNode(referenceLeaf(nil), referenceLeaf([]byte{1})), tlog.NodeHash(tlog.LeafHash(nil), tlog.LeafHash([]byte{1})))
	assert.Equal(t, "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855", tlog.EmptyRoot().String())
	long, short := make([]byte, 1000), make([]byte, 100)
	testkit.NoAllocs(t, "LeafHash", func() {
		tlog.LeafHash(long)
		tlog.LeafHash(short)
	})
}
