// Package hints implements hinted handoff (DeCandia et al., SOSP 2007): it keeps writes for nodes
// that are down, and delivers them when the nodes are back.
//
//	log, err := hints.Open(dir)
//	...
//	err = log.Put(hints.Hint{Owner: "node-3", Key: key, Value: versioned})
//	...
//	// when node-3 is up again
//	err = hints.Replay(ctx, log, "node-3", func(ctx context.Context, h hints.Hint) error {
//	    return put(ctx, h.Owner, h.Key, h.Value)
//	})
//
// Most callers need [Open], [Log.Put], [Log.Owners], [Replay] and [Log.Close].
//
//   - [Log]: hints on disk; only one process at a time may use its directory
//   - [Memory]: hints until the process ends
//
// A hint is kept by a fallback of a sloppy quorum, or by the coordinator, in WriteOp.Missed of
// package quorum. Replay delivers it at least once, and possibly after a newer write, so values
// need versions. A fallback answers reads with [Log.Find], which returns the hints of one key.
//
// Hints are for absences of minutes or hours; after longer ones, use anti-entropy (package merkle).
// They are limited in bytes, for each owner and in total. A full store deletes hints that are too
// old ([WithMaxAge]), or else refuses the hint with [ErrFull], and the write has one copy less.
// [WithKnownOwner] restricts the owners.
//
// Stores are safe for concurrent use, also during a replay. The files are described in segment.go.
package hints
