// Package itc provides interval tree clocks, which are vector clocks for actors that come and go.
// They need no list of ids. All actors share one interval, which is called the id. A new actor gets
// half of the part that another actor owns, and an actor that leaves gives its part back. So the
// clock grows and shrinks with the number of actors. See Almeida, Baquero and Fonte, "Interval tree
// clocks: a logical clock for dynamic systems", 2008.
//
//	      [------------- Seed -------------]
//	Fork  [------ a ------][------ b ------]
//	Fork  [------ a ------][-- b --][-- c --]
//	Join  [------------- a -------][-- c --]
//
// Use it if there are many short-lived actors, such as processes, tasks or manual replicas, and
// each gets its first stamp from another one. If there are few actors and their ids do not change,
// use a vclock.Clock. It is simpler, names its actors, and still works after one of them is lost.
// In this package, if an actor disappears without a Join, its part of the interval is lost. A stamp
// from a backup is a copy, which may repeat events.
//
// Most callers need [Seed], [Stamp.Fork], [Stamp.Event], [Stamp.Join] and [Stamp.Compare].
//
// A [Stamp] is an immutable value and safe for concurrent use. But each stamp is one actor. If two
// goroutines continue from the same stamp, their events cannot be told apart. Join returns
// [ErrOverlap] when such copies meet.
//
// The decoder does not recurse, accepts trees of up to 64 levels, and refuses everything that is
// not canonical. It turns 64 KiB of bit code into at most 2 MB. The checksum detects damage but not
// forgery. Somebody who can invent stamps can own the parts of others, or claim events that have
// not happened. So authenticate the stamps that you join. The encoding is described in
// https://github.com/distkit/distkit/blob/main/docs/formats.md.
package itc
