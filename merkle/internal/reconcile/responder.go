package reconcile

import (
	"encoding/binary"
	"slices"

	"github.com/distkit/distkit/merkle/internal/riblt"
)

// respond answers one message. It keeps no state, so any responder with the same or later
// rows can answer the next message.
func (s *Session) respond(dst, in []byte) (out []byte, done bool, err error) {
	q, err := parseRequest(in)
	if err != nil {
		return dst, false, err
	}
	if err := s.serves(q.header); err != nil {
		return dst, false, err
	}
	version := q.version
	if q.kind == msgOpen {
		version = min(s.Key.announced(q.salt), protocol)
		if mine := s.Key.tag(q.salt, s.sum(q.domain, Everything)); string(mine[:]) == string(q.tag) {
			return append(append(dst, msgEqual|version<<versionShift), q.salt[:4]...), true, nil
		}
	}
	r := reply{s: s, header: q.header, start: len(dst), max: min(s.MaxMessage, q.max<<10)}
	r.out = append(dst, msgParts|version<<versionShift)
	r.out = append(r.out, q.salt[:4]...)
	r.out = binary.AppendUvarint(r.out, uint64(s.MaxMessage>>10))
	r.first = len(r.out)
	for _, a := range q.queries {
		if !r.appendParts(a) {
			break
		}
	}
	return r.out, false, nil
}

// request is a message of the initiator.
type request struct {
	header
	tag     []byte  // the tag of the initiator's entries; only in an opening
	queries []query // an opening requests cells of the whole ring
}

func parseRequest(in []byte) (q request, err error) {
	src := &source{b: in}
	first := src.byte()
	kind, version := first&kindMask, first>>versionShift
	if kind != msgOpen && kind != msgRequest || kind == msgOpen && version > 0 {
		return q, corrupt("message has kind %d, want one of an initiator", first)
	}
	if version > protocol {
		return q, incompatible("message of version %d, want at most %d", version, protocol)
	}
	q.header = src.header(first)
	if kind == msgOpen {
		q.tag = src.bytes(16)
		q.queries = []query{{span: Everything, to: openCells, parts: 1}}
	} else {
		for len(src.b) > 0 {
			q.queries = append(q.queries, src.query())
		}
	}
	if src.bad || len(src.b) > 0 || len(q.queries) == 0 || q.max == 0 {
		return q, corrupt("message of the initiator is malformed")
	}
	return q, nil
}

// serves returns an error if the initiator has another secret, or asks about positions
// outside of our ranges. An answer about a part of them would look like an answer about
// all.
func (s *Session) serves(h header) error {
	if h.check != s.Key.saltedCheck(h.salt) {
		return incompatible("the other side has another secret")
	}
	for _, d := range h.domain {
		i, _ := slices.BinarySearchFunc(s.Domain, d.Lo, func(mine Span, lo uint64) int {
			if mine.Last < lo {
				return -1
			}
			return 1
		})
		if i == len(s.Domain) || !d.Within(s.Domain[i]) {
			return incompatible("request for positions %#x to %#x, which are outside of the ranges", d.Lo, d.Last)
		}
	}
	return nil
}

// reply is an answer that is being written.
type reply struct {
	s      *Session
	header header
	start  int // where the message begins in out
	first  int // where its first part begins in out
	max    int // the largest size of the message, in bytes
	out    []byte
}

// appendParts divides the subrange of a into parts with about as many entries each and appends
// them. It reports whether all of them fit. Only entries in the ranges of the session count,
// because the parts end at positions of entries, which the initiator learns.
func (r *reply) appendParts(a query) bool {
	t := r.s.Set
	n := r.s.sum(r.header.domain, a.span).Count
	parts := max(1, min(a.parts, n))
	rest := a.span
	i := uint64(1)      // the next part
	before := uint64(0) // entries in the ranges before d
	for d := range Overlap(r.header.domain, a.span) {
		if i == parts {
			break
		}
		count := t.Sum(d).Count
		for ; i < parts && n/parts*i < before+count; i++ {
			next := t.Rank(d, n/parts*i-before)
			if !r.appendPart(Span{rest.Lo, next - 1}, a) {
				return false
			}
			rest.Lo = next
		}
		before += count
	}
	return r.appendPart(rest, a)
}

// appendPart appends one part, as cells or as a list of entries if that is shorter. It reports
// false if the part does not fit and is left out. If the first part of a message does not
// fit, it gets fewer cells instead.
func (r *reply) appendPart(p Span, a query) bool {
	sum := r.s.sum(r.header.domain, p)
	room := r.max - (len(r.out) - r.start) - partSize - 7
	list := sum.Count <= uint64(cellSize*a.to/entrySize)
	m := a.to - a.from
	if list && int(sum.Count)*entrySize > room || !list && m*(cellSize+4) > room {
		if len(r.out) > r.first {
			return false
		}
		list = false
		m = min(m, max(1, room/(cellSize+4)))
	}
	r.out = binary.LittleEndian.AppendUint64(r.out, p.Last)
	r.out = binary.AppendUvarint(r.out, sum.Count)
	r.out = binary.LittleEndian.AppendUint64(r.out, r.s.Key.shortTag(r.header.salt, sum))
	if list {
		r.out = append(r.out, 0)
		r.s.walk(r.header.domain, p, func(h, v uint64) bool {
			r.out = appendSpan(r.out, Span{h, v})
			return true
		})
		return true
	}
	counts := a.from + m
	if r.header.kind == msgOpen {
		counts = riblt.MaxCells // the initiator estimates the number of differences from them
	}
	c := r.s.Set.Sketch(counts, r.header.domain, p)
	r.out = append(r.out, byte(m))
	for i := a.from; i < a.from+m; i++ {
		r.out = appendCell(r.out, c[i], sum.Count, i)
	}
	for i := a.from + m; i < counts; i++ {
		r.out = appendCount(r.out, c[i].Count, sum.Count, i)
	}
	return true
}
