package itc

import (
	"encoding/binary"
	"math/bits"
	"strings"
)

// The id is the interval [0, 1). A stamp owns intervals that come from halving it. They are stored
// in one string, in ascending order. Each takes nine bytes: eight for its start as a fraction of
// 2^64, and one for its depth, which is the number of halvings. Two halves of one interval are
// always stored as one, so each set of points has exactly one string.

// maxDepth is the depth at which an interval cannot be halved any more.
const maxDepth = 64

// part is an interval.
type part struct {
	start uint64
	depth int
}

const partBytes = 9

// whole is the id that owns all of [0, 1).
const whole = "\x00\x00\x00\x00\x00\x00\x00\x00\x00"

// last returns the last point of the interval. The end of the whole interval would not fit into
// 64 bits.
func (p part) last() uint64 { return p.start + 1<<(maxDepth-p.depth) - 1 }

// half returns the size of half of the interval.
func (p part) half() uint64 { return 1 << (maxDepth - 1 - p.depth) }

func (p part) isRight() bool { return p.depth > 0 && p.start&(1<<(maxDepth-p.depth)) != 0 }

// parent returns the interval that p is a half of.
func (p part) parent() part {
	return part{p.start &^ (1 << (maxDepth - p.depth)), p.depth - 1}
}

func partAt(id string, i int) part {
	return part{binary.BigEndian.Uint64([]byte(id[i : i+8])), int(id[i+8])}
}

// appendPart appends an interval that lies after all intervals in b. If the last one is its other
// half, appendPart joins them.
func appendPart(b []byte, p part) []byte {
	for p.isRight() && len(b) > 0 {
		left := partAt(string(b[len(b)-partBytes:]), 0)
		if left.depth != p.depth || left.last()+1 != p.start {
			break
		}
		b = b[:len(b)-partBytes]
		p = p.parent()
	}
	b = binary.BigEndian.AppendUint64(b, p.start)
	return append(b, byte(p.depth))
}

// sum returns the intervals of both ids, or ErrOverlap.
func sum(a, b string) (string, error) {
	switch {
	case a == "":
		return b, nil
	case b == "":
		return a, nil
	}
	out := make([]byte, 0, len(a)+len(b))
	next := uint64(0) // the first point after the intervals in out
	taken := false    // whether out reaches the end of the whole interval, where next wraps to 0
	for i, j := 0, 0; i < len(a) || j < len(b); {
		var p part
		// Fractions are big-endian, so strings sort as their starts do.
		if j == len(b) || i < len(a) && a[i:i+partBytes] < b[j:j+partBytes] {
			p = partAt(a, i)
			i = i + partBytes
		} else {
			p = partAt(b, j)
			j = j + partBytes
		}
		if taken || p.start < next {
			return "", ErrOverlap
		}
		next = p.last() + 1
		taken = next == 0
		out = appendPart(out, p)
	}
	return string(out), nil
}

// divide splits an id in two. It separates the intervals at the point where the paths to the
// first and the last one diverge. If there is only one interval, it halves that one. At the
// greatest depth the second id is empty.
func divide(id string) (string, string) {
	if len(id) <= partBytes {
		if id == "" {
			return "", ""
		}
		p := partAt(id, 0)
		if p.depth == maxDepth {
			return id, ""
		}
		left := part{p.start, p.depth + 1}
		right := part{p.start + p.half(), p.depth + 1}
		return string(appendPart(nil, left)), string(appendPart(nil, right))
	}
	first, last := partAt(id, 0), partAt(id, len(id)-partBytes)
	branch := uint64(1) << (63 - bits.LeadingZeros64(first.start^last.start))
	i := 0
	for partAt(id, i).start&branch == 0 {
		i += partBytes
	}
	return id[:i], id[i:]
}

// idString returns the id in the notation of the paper.
func idString(id string) string {
	var b strings.Builder
	writeID(&b, id, part{})
	return b.String()
}

// writeID writes the parts of p that id owns.
func writeID(b *strings.Builder, id string, p part) {
	left, right, leaf := halves(id, p)
	switch {
	case leaf && id == "":
		b.WriteByte('0')
	case leaf:
		b.WriteByte('1')
	default:
		b.WriteByte('(')
		writeID(b, left, part{p.start, p.depth + 1})
		b.WriteString(", ")
		writeID(b, right, part{p.start + p.half(), p.depth + 1})
		b.WriteByte(')')
	}
}

// halves divides the owned parts of p into those of its halves. leaf is true if id owns all or
// nothing of p.
func halves(id string, p part) (left, right string, leaf bool) {
	if id == "" || partAt(id, 0) == p {
		return "", "", true
	}
	i := 0
	for i < len(id) && partAt(id, i).start < p.start+p.half() {
		i += partBytes
	}
	return id[:i], id[i:], false
}
