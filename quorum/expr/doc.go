// Package expr describes quorum systems: which sets of nodes are enough to read and to write. It
// calculates how available and how fast such a system is.
//
// A quorum system is an expression of nodes and gates, after Whittaker et al., "Read-Write Quorum
// Systems Made Practical" (PaPoC 2021):
//
//	a*b + a*c + b*c              a majority of three
//	majority(a, b, c)            the same
//	a*b*c + d*e*f                a whole row of a grid; its dual is a node of every row
//	leader*(f1 + f2)             the leader and one follower
//	majority(a,b,c)*majority(c,d,e)   joint: old and new owners
//
// [NewSystem] proves that every read quorum has a node in common with every write quorum. If that
// is false, it names two quorums without a common node. [Expr.Compile] returns a [Rule], which
// counts votes in nanoseconds. Package quorum can use the proved system for its requests.
//
// Use it to choose a layout of replicas, or to count votes in your own protocol. For majorities of
// three replicas you do not need it; quorum.New(3, 2, 2) is enough.
//
// Most callers need [Parse], [Majority], [NewSystem], [Expr.Availability] and [System.Optimize].
//
//   - [Expr]: which sets of nodes are enough
//   - [System]: reads and writes that are proved to intersect
//   - [Rule]: a compiled Expr that counts votes
//   - [Strategy]: how often to use each quorum
//
// Synchronous, semi-synchronous and asynchronous replication have the writes leader*f1*f2,
// leader*(f1 + f2) and leader. Reads from any one node are safe only with the first.
//
// Proofs use binary decision diagrams (Bryant 1986): reads and writes intersect if and only if
// every write quorum satisfies the dual of the reads. A majority of 63 nodes takes about a thousand
// vertices for its 9·10¹⁷ quorums. Proofs and counts are exact, and availabilities exact up to
// rounding. A diagram of more than 2^20 vertices, about 200 MB, is refused with [ErrTooComplex].
//
// All types are immutable and safe for concurrent use. Parse limits depth, nodes and work, so it
// accepts untrusted input. It reads what [Expr.String] prints, and its language only grows.
package expr
