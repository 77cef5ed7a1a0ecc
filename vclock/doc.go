// Package vclock tracks causality with vector clocks (version vectors), dotted version vectors and
// Lamport clocks. It tells which of two events or versions came first, or that they are concurrent.
//
//	var a, b vclock.Clock
//	a, b = a.Tick("a"), b.Tick("b")
//	a.Compare(b) // Concurrent
//	b = b.Merge(a).Tick("b")
//	a.Compare(b) // Before
//
// Most callers need [Clock.Tick], [Clock.Merge] and [Clock.Compare], or in a replicated store
// [Siblings.Put] and [Siblings.Merge].
//
//   - [Clock]: a vector clock: immutable, and comparable with ==
//   - [Siblings]: the values of one key, with all their conflicts and no false ones
//   - [Dot]: one event: an id and its counter
//   - [Lamport]: a total order in 8 bytes, which does not show concurrency
//   - [Causal]: delivers broadcast messages in causal order
//
// Package hlc has hybrid logical clocks, itc has interval tree clocks for actors that come and go,
// and shiviz records and checks executions.
//
// Use the ids of the servers that accept writes. A clock with an id for every client grows forever,
// and an entry may be removed only as [Clock.Without] describes. A server that has lost its state
// needs a new id from [NewActor].
//
// All types are safe for concurrent use, but each id must have only one writer at a time. Two
// goroutines that tick the same id from the same clock make the same dot for different events.
//
// A client that invents a context can overwrite writes that have not happened yet. So authenticate
// contexts, or call [Siblings.Knows] before each write. Decoders accept only canonical encodings,
// and counters up to 2^62.
//
// Recipes are in https://github.com/distkit/distkit/blob/main/docs/vclock.md, and the binary, text
// and JSON forms in https://github.com/distkit/distkit/blob/main/docs/formats.md.
package vclock
