package reconcile

import (
	"encoding/binary"
	"math"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/merkle/internal/riblt"
)

// This file defines the message format. Replicas that run different releases must interoperate, so
// the format never changes within a protocol version. Integers are little-endian, and varints must
// be in their shortest form.
//
// The initiator sends an opening message, followed by any number of requests:
//
//	size    field
//	1       1 for an opening; 2 + 16*version for a request
//	4       first half of the salt: random
//	4       second half of the salt: the initiator's newest supported version, XOR the low 32
//	        bits of the SipHash-2-4 of the first half; random in version 0
//	4       salted check value of the secret
//	varint  maximum response size in KiB
//	varint  number of spans in the domain, or 0 for the whole ring
//	..      for each span: first and last position (8 bytes each)
//	16      opening only: the tag, a SipHash-2-4-128 of the salt and the domain's count and sum
//	..      request only, for each query: first and last position (8 bytes each), cell range
//	        [from, to) (1 byte each), number of parts (varint)
//
// Queries are disjoint and in ascending order, and the responder stops at the first that is not. It
// also omits any parts that do not fit, and the initiator requests them again. A response is:
//
//	size    field
//	1       3 if the sets are equal or 4 if parts follow, plus 16*version
//	4       first half of the salt; kind 3 ends here
//	varint  maximum request size in KiB
//	..      for each part of each query, in order: last position (8 bytes), number of entries n
//	        (varint), first half of the part's tag (8), number of cells (1), and then the cells
//	        or, if there are none, each entry's position and version (8 each)
//	..      after the cells in response to an opening: the counts of the remaining cells up to
//	        the 64th, from which the initiator estimates the number of differences
//
// IBLT cell i is encoded as the XOR of its entries' positions (8 bytes), versions (8) and checksums
// (4), followed by their count minus ⌊2n/(i+2)⌋ as a zigzag varint.
//
// Versions 0 and 1 have the same layout. The responder picks the newest version that both sides
// support, and the initiator uses it for its requests. A retry uses version 0, because it may reach
// a different responder. One in 280 million version 0 initiators picks a salt that looks like a
// version announcement. It rejects the response, and succeeds in its next session.

// The low four bits of a message's first byte hold its kind, and the high four bits hold the
// protocol version.
const (
	msgOpen    = 1 // from the initiator: compare the whole domain
	msgRequest = 2 // from the initiator: queries for subranges
	msgEqual   = 3 // from the responder: there are no differences
	msgParts   = 4 // from the responder: parts of the requested subranges

	versionShift = 4
	kindMask     = 1<<versionShift - 1
)

// protocolVersion is the newest protocol version that this release supports. Version 1 differs from
// version 0 only in adding version negotiation.
const protocolVersion = 1

// Bounds for Config.MaxMessage, in bytes.
const (
	MessageMin = 1 << 10
	MessageMax = 1 << 30
)

const (
	openCells = 16 // number of cells in the response to an opening message
	entrySize = 16
	cellSize  = 21 // approximate: 20 bytes plus a varint
	partSize  = 8 + 3 + 8 + 1
)

// query requests cells [from, to) of a span's sketch. The responder splits the span into at most
// the given number of smaller spans, called parts, and sends either cells or a list of entries for
// each one.
type query struct {
	span     Span
	from, to int
	parts    uint64
}

// header starts every message from the initiator. It carries all the session state that the
// stateless responder needs.
type header struct {
	kind    byte
	version byte // protocol version of this message and, for a request, of its response
	salt    [8]byte
	check   uint32 // see Key.saltedCheck
	maxKiB  int    // maximum response size
	domain  []Span
}

func (h *header) append(b []byte) []byte {
	b = append(append(b, h.kind|h.version<<versionShift), h.salt[:]...)
	b = binary.LittleEndian.AppendUint32(b, h.check)
	b = binary.AppendUvarint(b, uint64(h.maxKiB))
	if len(h.domain) == 1 && h.domain[0] == Everything {
		return append(b, 0)
	}
	b = binary.AppendUvarint(b, uint64(len(h.domain)))
	for _, s := range h.domain {
		b = appendSpan(b, s)
	}
	return b
}

func appendSpan(b []byte, s Span) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, s.Lo), s.Last)
}

func appendQuery(b []byte, a query) []byte {
	b = append(appendSpan(b, a.span), byte(a.from), byte(a.to))
	return binary.AppendUvarint(b, a.parts)
}

// parser reads the fields of a message. Instead of returning errors, its methods set failed if a
// field is missing or out of range.
type parser struct {
	b      []byte
	failed bool
}

func (s *parser) bytes(n int) []byte {
	if n > len(s.b) {
		s.failed = true
		s.b = nil
		return make([]byte, n) // n is a small constant, never taken from the message
	}
	b := s.b[:n]
	s.b = s.b[n:]
	return b
}

func (s *parser) byte() byte     { return s.bytes(1)[0] }
func (s *parser) uint64() uint64 { return binary.LittleEndian.Uint64(s.bytes(8)) }
func (s *parser) span() Span     { return Span{s.uint64(), s.uint64()} }

// uvarint reads a varint, which must be in its shortest form and at most limit.
func (s *parser) uvarint(limit uint64) uint64 {
	v, n := codec.Uvarint(s.b)
	if n == 0 || v > limit {
		s.failed = true
		s.b = nil
		return 0
	}
	s.b = s.b[n:]
	return v
}

func (s *parser) header(first byte) (h header) {
	h.kind, h.version = first&kindMask, first>>versionShift
	copy(h.salt[:], s.bytes(8))
	h.check = binary.LittleEndian.Uint32(s.bytes(4))
	h.maxKiB = int(s.uvarint(MessageMax >> 10))
	n := s.uvarint(uint64(len(s.b) / 16))
	if n == 0 {
		h.domain = []Span{Everything}
	}
	for i := range n {
		d := s.span()
		if d.Lo > d.Last || i > 0 && (d.Lo == 0 || d.Lo-1 <= h.domain[i-1].Last) {
			s.failed = true
		}
		h.domain = append(h.domain, d)
	}
	return h
}

func (s *parser) query() query {
	a := query{span: s.span(), from: int(s.byte()), to: int(s.byte()), parts: s.uvarint(math.MaxUint32)}
	if a.span.Lo > a.span.Last || a.from >= a.to || a.to > riblt.MaxCells || a.parts == 0 {
		s.failed = true
	}
	return a
}

// expectedCount returns the expected count of cell i in a sketch of n entries.
func expectedCount(n uint64, i int) int32 { return int32(2 * n / uint64(i+2)) }

func appendCell(b []byte, c riblt.Cell, n uint64, i int) []byte {
	b = binary.LittleEndian.AppendUint64(b, c.Hash)
	b = binary.LittleEndian.AppendUint64(b, c.Version)
	b = binary.LittleEndian.AppendUint32(b, c.Check)
	return appendCount(b, c.Count, n, i)
}

// appendCount appends the count of cell i as a zigzag-encoded offset from its expected value, which
// is shorter than the count itself.
func appendCount(b []byte, count int32, n uint64, i int) []byte {
	d := count - expectedCount(n, i)
	return binary.AppendUvarint(b, uint64(uint32(d<<1^d>>31)))
}

func (s *parser) cell(n uint64, i int) (c riblt.Cell) {
	c.Hash, c.Version = s.uint64(), s.uint64()
	c.Check = binary.LittleEndian.Uint32(s.bytes(4))
	c.Count = s.count(n, i)
	return c
}

func (s *parser) count(n uint64, i int) int32 {
	z := uint32(s.uvarint(math.MaxUint32))
	return int32(z>>1^-(z&1)) + expectedCount(n, i)
}
