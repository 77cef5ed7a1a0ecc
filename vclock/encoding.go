package vclock

import (
	"bytes"
	"fmt"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/hash64"
)

var clockFormat = codec.Compact{Package: "vclock", Value: "clock", Version: 1, MaxSize: maxClock}

// AppendBinary appends the clock's binary encoding to dst: a five-byte header followed by the
// entries (see https://github.com/distkit/distkit/blob/main/docs/formats.md). Equal clocks encode
// identically. If an ID exceeds 1024 bytes, a counter exceeds 2^62 or the clock exceeds 64 KiB,
// AppendBinary returns dst unchanged and an error.
func (c Clock) AppendBinary(dst []byte) ([]byte, error) {
	if err := c.checkEncodable(); err != nil {
		return dst, err
	}
	return append(clockFormat.AppendHeader(dst, hash64.String(c.enc)), c.enc...), nil
}

// MarshalBinary is like [Clock.AppendBinary] but returns a new slice. It allocates once.
func (c Clock) MarshalBinary() ([]byte, error) {
	return c.AppendBinary(make([]byte, 0, codec.CompactHeader+len(c.enc)))
}

// UnmarshalBinary decodes a canonical binary encoding into c, copying data once. It returns
// [ErrNewerVersion] for a newer format version and [ErrCorrupt] for any other invalid input. On
// error, c is unchanged.
func (c *Clock) UnmarshalBinary(data []byte) error {
	entries, err := clockFormat.Open(data)
	if err != nil {
		return err
	}
	if err := validate(entries); err != nil {
		return err
	}
	c.enc = string(entries)
	return nil
}

// AppendText appends the clock's binary form in base64url without padding (RFC 4648, section 5). The text
// grows with each ID, so it can exceed a cookie's 4,096 bytes. It returns the same errors as AppendBinary.
func (c Clock) AppendText(dst []byte) ([]byte, error) {
	bin, err := c.MarshalBinary()
	if err != nil {
		return dst, err
	}
	return clockFormat.AppendText(dst, bin), nil
}

// MarshalText returns the clock as a token; see AppendText.
func (c Clock) MarshalText() ([]byte, error) { return c.AppendText(nil) }

// UnmarshalText decodes a token produced by [Clock.MarshalText] into c, and rejects any other text.
// It returns the same errors as [Clock.UnmarshalBinary].
func (c *Clock) UnmarshalText(text []byte) error {
	bin, err := clockFormat.DecodeText(text)
	if err != nil {
		return err
	}
	return c.UnmarshalBinary(bin)
}

// checkEncodable returns an error if the clock exceeds the encoding limits, which operations such
// as Tick do not enforce.
func (c Clock) checkEncodable() error {
	if len(c.enc) <= maxID && !mayHaveLargeCounter(c.enc) {
		return nil
	}
	return c.checkLimits()
}

// checkLimits is the slow path of checkEncodable. It checks every entry.
func (c Clock) checkLimits() error {
	if len(c.enc) > maxClock {
		return fmt.Errorf("vclock: clock has %d bytes, want at most %d", len(c.enc), maxClock)
	}
	for id, n := range c.All() {
		switch {
		case len(id) > maxID:
			return fmt.Errorf("vclock: id %s has %d bytes, want at most %d", quoteID(id), len(id), maxID)
		case n > maxCounter:
			return fmt.Errorf("vclock: counter of %s is %d, want at most 2^62", quoteID(id), n)
		}
	}
	return nil
}

// mayHaveLargeCounter is a fast test for whether the encoded clock s might contain a counter of
// 2^56 or more. It has no false negatives.
//
// Such a counter's varint has eight consecutive bytes with the high bit set, so some aligned word
// of s, or its last word, contains at least four such bytes in a row. ASCII IDs contain none.
func mayHaveLargeCounter(s string) bool {
	if len(s) < 8 {
		return false
	}
	t := textOf(s)
	w := wordAt(t, len(s)-8)
	w &= w >> 16
	run := w & (w >> 8)
	for i := 0; i+8 <= len(s); i += 8 {
		w = wordAt(t, i)
		w &= w >> 16
		run |= w & (w >> 8)
	}
	return run&0x8080808080 != 0
}

// validate returns an error unless b is a canonical sequence of clock entries.
func validate(b []byte) error {
	var last []byte
	for i, first := 0, true; i < len(b); first = false {
		size, k := codec.Uvarint(b[i:])
		if k <= 0 || size > maxID || size > uint64(len(b)-i-k) {
			return corrupt("length of the id at byte %d is malformed or exceeds %d", i, maxID)
		}
		i += k
		id := b[i : i+int(size)]
		i += int(size)
		if !first && bytes.Compare(last, id) >= 0 {
			return corrupt("id %s follows %s, want ascending ids", quoteID(string(id)), quoteID(string(last)))
		}
		n, k := codec.Uvarint(b[i:])
		if k <= 0 || n == 0 || n > maxCounter {
			return corrupt("counter of %s is malformed, zero or greater than 2^62", quoteID(string(id)))
		}
		i += k
		last = id
	}
	return nil
}
