package tlog_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"strconv"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/require"
)

// verify.mjs must accept every inclusion proof as encoding/json writes it, and reject altered ones.
func TestJavaScriptVerifier(t *testing.T) {
	node := exectest.LookPath(t, "node")
	// The test cache tracks only the files that this process accesses.
	const script = "testdata/verify_test.mjs"
	require.FileExists(t, script)
	require.FileExists(t, "verify.mjs")

	entry := func(index uint64) string { return fmt.Sprintf("pay %d €", index) }
	var cases []map[string]any
	add := func(root merkle.Hash, size, index uint64, proof []merkle.Hash) {
		require.NoError(t, tlog.VerifyInclusion(root, size, index, tlog.LeafHash([]byte(entry(index))), proof))
		cases = append(cases, map[string]any{"root": root, "size": size, "index": index, "entry": entry(index), "proof": proof})
	}
	var log tlog.Log
	for size := uint64(1); size <= testkit.Size[uint64](t, 17, 40); size++ {
		log.Append([]byte(entry(size - 1)))
		for index := range size {
			proof, err := log.Inclusion(index, size)
			require.NoError(t, err)
			add(log.Root(), size, index, proof)
		}
	}

	// JavaScript's bitwise operators would truncate this index to 32 bits.
	const large = 1 << 40
	left := []merkle.Hash{log.Root()}
	f, err := tlog.ResumeFrontier(0, large, left)
	require.NoError(t, err)
	f.Append(tlog.LeafHash([]byte(entry(large))))
	add(f.Root(), large+1, large, left)

	input, err := json.Marshal(cases)
	require.NoError(t, err)
	cmd := exec.Command(node, script)
	cmd.Stdin = bytes.NewReader(input)
	require.Equal(t, strconv.Itoa(len(cases)), repo.Output(t, cmd), "number of proofs checked")
}
