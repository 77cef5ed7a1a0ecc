// Package expr defines read-write quorum systems and analyzes their availability, load and latency.
//
// Quorums are written as expressions over nodes and threshold gates, following Whittaker et al.,
// "Read-Write Quorum Systems Made Practical" (PaPoC 2021):
//
//	a*b + a*c + b*c                   a majority of three
//	majority(a, b, c)                 the same
//	a*b*c + d*e*f                     a full grid row; the dual is one node per row
//	leader*(f1 + f2)                  the leader and one follower
//	majority(a,b,c)*majority(c,d,e)   a joint quorum of old and new owners
//
// [NewSystem] proves that every read quorum intersects every write quorum, or reports a
// counterexample. Use this package to choose a replica layout for package quorum, or to count votes
// in your own protocol with [Expr.Compile]. For simple majorities, quorum.New(3, 2, 2) is enough.
//
// Most callers need [Parse], [Majority], [NewSystem], [Expr.Availability] and [System.Optimize].
//
//   - [Expr] defines which sets of nodes are quorums.
//   - [System] pairs read and write quorums that are proven to intersect.
//   - [Rule] is an Expr compiled for fast vote counting.
//   - [Strategy] is a probability distribution over quorums.
//
// The write quorums for synchronous, semi-synchronous and asynchronous replication are
// leader*f1*f2, leader*(f1 + f2) and leader. Only the first makes it safe to read from any single
// node.
//
// Proofs use binary decision diagrams (Bryant 1986) to check that every write quorum satisfies the
// dual of the read expression. A majority of 63 nodes needs about 1,000 vertices to represent its
// 9·10¹⁷ quorums. Proofs and counts are exact, as are availabilities up to rounding. Diagrams over
// 2^20 vertices (about 200 MB) are rejected with [ErrTooComplex].
//
// All types are immutable and safe for concurrent use. Parse bounds nesting depth, node count and
// work, so it is safe for untrusted input. It accepts the output of [Expr.String], and its syntax
// will remain backward compatible.
package expr
