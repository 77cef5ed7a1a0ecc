// Package quorum compares distkit's quorum packages with other libraries. Reads and batches are
// compared with grafana/dskit (used by Mimir, Loki and Tempo), failsafe-go and hand-written
// baselines. Replicas respond immediately, except in the latency measurements. The HTTP rows use
// real servers in the same process.
//
// The tests check vote counting against etcd's raft package.
package quorum

import (
	"fmt"
	"slices"

	"github.com/distkit/distkit/bench/bar"
)

// Suite returns the comparisons for package quorum.
func Suite() bar.Suite {
	batch := bar.Row{
		Name: "`WriteBatch`, 10,000 keys, 12 nodes", Ours: ourBatch,
		Peers: bar.Peers{"dskit": theirBatch, goroutineBaseline: handWrittenBatch}, Note: "distkit also reports errors per key",
	}
	return bar.Suite{Package: "quorum", Rows: slices.Concat(reads(), []bar.Row{batch}, httpRows()), Tables: []bar.Table{tailTable}}
}

// names returns the names of n nodes. The last character of a name is its zone.
func names(n int) (out []string) {
	for i := range n {
		out = append(out, fmt.Sprint("node-", i))
	}
	return out
}
