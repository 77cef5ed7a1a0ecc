package gossip

import (
	"fmt"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// A digest can have marks, which tell something about its sender. A mark has the form of
// an entry. A node that knows no marks ignores entries of unknown nodes, so it can read such
// a digest.

// marked is the version in a mark. No node reaches it, because of counterLimit.
var marked = version{math.MaxUint64, math.MaxUint64}

// remembersMark is the mark of a node that knows which nodes left long ago, or need not know.
const remembersMark = "remembers who left"

// contactMark is the mark of a node that reads contacts. The generation in the mark is the hash of
// the node's contacts. A table sends the mark once it has a contact or has seen the mark, so a
// cluster without addresses and metadata pays nothing for them.
const contactMark = "has contacts"

// acceptsMark returns the mark of a node that accepts messages of a cluster. It has a hash,
// because the name of a cluster can be empty or equal to the name of a node.
func acceptsMark(cluster string) string {
	return fmt.Sprintf("accepts cluster %016x", xxhash.Sum64String(cluster))
}

// marks returns all marks of this node, and the name of the cluster in the head of its
// digests. If messages without a name are accepted, digests have none, and nodes without a
// name can read them.
func (t *Table) marks() (cluster string, marks []string) {
	all := t.clusters()
	cluster = t.cluster
	if slices.Contains(all, "") {
		cluster = ""
	}
	for _, name := range all {
		if name != cluster {
			marks = append(marks, acceptsMark(name))
		}
	}
	if len(t.gone) > 0 || t.replaceable() {
		marks = append(marks, remembersMark)
	}
	if t.contacts {
		marks = append(marks, contactMark)
	}
	return cluster, marks
}

// hasMark reports whether a digest has a mark.
func hasMark(digest map[string]digestEntry, mark string) bool { return digest[mark].version == marked }
