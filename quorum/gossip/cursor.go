package gossip

import (
	"encoding/binary"
	"math"

	"github.com/distkit/distkit/internal/codec"
)

// cursor decodes the fields of a message or saved table. It keeps the first error, and returns zero
// values from then on.
type cursor struct {
	rest []byte
	err  error
}

func (c *cursor) fail(format string, args ...any) {
	if c.err == nil {
		c.err = codec.Corrupt(codec.GossipTable, format, args...)
	}
}

// close returns the first error, or an error if bytes are left.
func (c *cursor) close() error {
	if len(c.rest) > 0 {
		c.fail("%d bytes after the last entry", len(c.rest))
	}
	return c.err
}

// take returns the next n bytes, or nil after an error.
func (c *cursor) take(n uint64) []byte {
	if n > uint64(len(c.rest)) {
		c.fail("%d bytes are left, want %d", len(c.rest), n)
		c.rest = nil
	}
	if c.err != nil {
		return nil
	}
	b := c.rest[:n]
	c.rest = c.rest[n:]
	return b
}

// uvarint reads a varint, which must be minimally encoded.
func (c *cursor) uvarint() uint64 {
	if c.err != nil {
		return 0
	}
	x, n := codec.Uvarint(c.rest)
	if n == 0 {
		c.fail("varint is truncated or not in its shortest form")
		return 0
	}
	c.rest = c.rest[n:]
	return x
}

func (c *cursor) text(limit int) string {
	n := c.uvarint()
	if n > uint64(limit) {
		c.fail("string has %d bytes, want at most %d", n, limit)
	}
	return string(c.take(n))
}

// nextName reads a node name, which must sort after last.
func (c *cursor) nextName(last string) string {
	name := c.text(maxName)
	if name <= last {
		c.fail("name %.64q follows %.64q, want ascending names", name, last)
	}
	return name
}

func (c *cursor) version() version {
	v := version{c.uvarint(), c.uvarint()}
	if v.incarnation == 0 && v.heartbeat > 0 {
		c.fail("heartbeat is %d, but the incarnation is 0", v.heartbeat)
	}
	return v
}

func (c *cursor) admin() (a Admin) {
	if b := c.take(1); b != nil {
		a.Status = Status(b[0])
	}
	a.Generation = c.uvarint()
	if b := c.take(8); b != nil {
		a.Weight = math.Float64frombits(binary.LittleEndian.Uint64(b))
	}
	a.Zone = c.text(maxZone)
	switch {
	case a.Status > Left:
		c.fail("status is %d, want at most %d", a.Status, Left)
	case a.Status == Unknown && a != Admin{}:
		c.fail("node has a weight, a zone or a generation, but no status")
	case a.Status != Unknown && (a.Generation == 0 || !(a.Weight > 0) || math.IsInf(a.Weight, 1)):
		c.fail("weight is %g in generation %d, want both > 0", a.Weight, a.Generation)
	}
	return a
}
