package smt

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/merkle"
)

// The Proof encoding is specified in docs/formats.md.
const (
	proofVersion = 0
	flagOther    = 1
	leafSize     = 2 * merkle.HashSize // path and value hash
)

// MarshalBinary returns the encoding of p. It returns an error if p has more than 256
// siblings, which no valid proof has.
func (p Proof) MarshalBinary() ([]byte, error) { return p.AppendBinary(nil) }

// AppendBinary appends the encoding of p to dst, with at most one allocation.
func (p Proof) AppendBinary(dst []byte) ([]byte, error) {
	n := len(p.Siblings)
	if n > depth {
		return dst, fmt.Errorf("smt: proof of %d siblings, want at most %d", n, depth)
	}
	var bitmap [depth / 8]byte
	nonzero := 0
	for i, h := range p.Siblings {
		if !h.IsZero() {
			bitmap[i/8] |= 1 << (i % 8)
			nonzero++
		}
	}
	dst = slices.Grow(dst, 4+len(bitmap)+nonzero*merkle.HashSize+leafSize)
	var flags byte
	if p.Other {
		flags = flagOther
	}
	dst = append(dst, proofVersion, flags)
	dst = binary.AppendUvarint(dst, uint64(n))
	dst = append(dst, bitmap[:(n+7)/8]...)
	for _, h := range p.Siblings {
		if !h.IsZero() {
			dst = append(dst, h[:]...)
		}
	}
	if p.Other {
		dst = append(dst, p.OtherPath[:]...)
		dst = append(dst, p.OtherValue[:]...)
	}
	return dst, nil
}

// UnmarshalBinary decodes a proof without verifying it, and does not retain data. If data is not
// exactly one encoded proof, it returns [merkle.ErrCorrupt] and leaves p unchanged.
func (p *Proof) UnmarshalBinary(data []byte) error {
	if len(data) < 3 {
		return corrupt("%d bytes, want at least 3", len(data))
	}
	if data[0] != proofVersion || data[1]&^flagOther != 0 {
		return corrupt("version %d and flags %#02x, want version %d and no flags except %#02x", data[0], data[1], proofVersion, flagOther)
	}
	got := Proof{Other: data[1] == flagOther}
	n, bitmap, rest, err := cutBitmap(data[2:])
	if err != nil {
		return err
	}
	want := 0
	for _, b := range bitmap {
		want += bits.OnesCount8(b) * merkle.HashSize
	}
	if got.Other {
		want += leafSize
	}
	if len(rest) != want {
		return corrupt("%d bytes left, want %d", len(rest), want)
	}
	if n > 0 {
		got.Siblings = make([]merkle.Hash, n)
	}
	for i := range got.Siblings {
		if bitmap[i/8]>>(i%8)&1 == 0 {
			continue
		}
		got.Siblings[i] = merkle.Hash(rest)
		rest = rest[merkle.HashSize:]
		if got.Siblings[i].IsZero() {
			return corrupt("sibling %d is zero, but the bitmap marks it as nonzero", i)
		}
	}
	if got.Other {
		got.OtherPath, got.OtherValue = merkle.Hash(rest), merkle.Hash(rest[merkle.HashSize:])
	}
	*p = got
	return nil
}

// cutBitmap parses the sibling count and the bitmap of nonzero siblings at the start of data, and
// also returns the remaining bytes.
func cutBitmap(data []byte) (siblings int, bitmap, rest []byte, err error) {
	n, size := codec.Uvarint(data)
	if size == 0 || n > depth {
		return 0, nil, nil, corrupt("sibling count is malformed or exceeds %d", depth)
	}
	rest = data[size:]
	bitmapLen := int(n+7) / 8
	if len(rest) < bitmapLen {
		return 0, nil, nil, corrupt("%d bytes left, want a bitmap of %d", len(rest), bitmapLen)
	}
	bitmap, rest = rest[:bitmapLen], rest[bitmapLen:]
	if n%8 != 0 && bitmap[bitmapLen-1]>>(n%8) != 0 {
		return 0, nil, nil, corrupt("bitmap has bits beyond sibling %d", n)
	}
	return int(n), bitmap, rest, nil
}

func corrupt(format string, args ...any) error { return codec.CorruptIn("smt", format, args...) }
