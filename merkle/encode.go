package merkle

import (
	"cmp"
	"errors"
	"io"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/hash64"
)

// entrySize is the encoded size of an entry in bytes.
const entrySize = 16

// Header flags that a decoder must understand.
const (
	flagNoSketches = 1 << iota // WithoutSketches
	flagSumOnly                // WithSumSecret

	flagsKnown = flagNoSketches | flagSumOnly
)

const treeVersion = 0

// treeEncoding adds the codec methods to Tree without making them public.
type treeEncoding Tree

func (*treeEncoding) Format() codec.Format {
	return codec.Format{Kind: codec.MerkleTree, Version: treeVersion, Flags: flagsKnown}
}

func (t *treeEncoding) Header() (h codec.Header, payload int, ok bool) {
	if t.keying == nil {
		return h, 0, false
	}
	h = codec.Header{Align: 3, Params: []uint64{hash64.Check(t.keying.secret)}}
	if !t.hasSketches {
		h.Must |= flagNoSketches
	}
	if t.keying.secret != nil && !t.keying.keyedPositions {
		h.Must |= flagSumOnly
	}
	return h, entrySize * (*Tree)(t).Len(), true
}

func (t *treeEncoding) AppendPayload(b []byte) []byte {
	// After an error, the payload is short, which codec.Append reports.
	_ = t.payload(func(ws []uint64) error {
		b = codec.AppendWords(b, ws)
		return nil
	})
	return b
}

func (t *treeEncoding) WritePayload(w *codec.Writer) error { return t.payload(w.Words) }

// payload streams the entries to emit in batches, as alternating positions and versions. It stops at
// an entry that is out of order, which only a concurrent write can cause and no decoder accepts.
func (t *treeEncoding) payload(emit func(ws []uint64) error) (err error) {
	var buf [512]uint64
	ws := buf[:0]
	var previous uint64
	started := false
	(*Tree)(t).walk(everything, func(h, v uint64) bool {
		if h <= previous && started {
			err = errors.New("merkle: value was modified while it was being encoded")
			return false
		}
		previous = h
		started = true
		ws = append(ws, h, v)
		if len(ws) == len(buf) {
			err = emit(ws)
			ws = ws[:0]
		}
		return err == nil
	})
	if err != nil {
		return err
	}
	return emit(ws)
}

// MarshalBinary serializes the tree in 32 bytes plus 16 per entry. Equal trees have identical
// encodings, which never include the secret. It returns an error for the zero Tree. The format is
// specified in https://github.com/distkit/distkit/blob/main/docs/formats.md.
func (t *Tree) MarshalBinary() ([]byte, error) { return t.AppendBinary(nil) }

// AppendBinary appends the encoding of the tree to b. See [Tree.MarshalBinary].
func (t *Tree) AppendBinary(b []byte) ([]byte, error) { return codec.Append((*treeEncoding)(t), b) }

// WriteTo streams the [Tree.MarshalBinary] encoding to w without buffering all of it in memory.
func (t *Tree) WriteTo(w io.Writer) (int64, error) { return codec.Stream((*treeEncoding)(t), w) }

// UnmarshalBinary replaces t's entries with those encoded in data, in O(n) time. The tree keeps its
// own secret, but the encoding determines whether it stores sketches.
//
// It returns [ErrIncompatible] if the secrets differ or only one side has a secret,
// [ErrNewerVersion] if the encoding requires a newer release, and otherwise [ErrCorrupt] unless
// data is exactly one encoded tree. On error, t is unchanged.
func (t *Tree) UnmarshalBinary(data []byte) error { return codec.Decode((*treeEncoding)(t), data) }

// ReadFrom reads exactly one encoded tree from r and decodes it like [Tree.UnmarshalBinary]. The
// error wraps io.EOF if no input remains, or io.ErrUnexpectedEOF if the input is truncated.
func (t *Tree) ReadFrom(r io.Reader) (int64, error) { return codec.Read((*treeEncoding)(t), r) }

// MarshalText returns the binary form in standard base64.
func (t *Tree) MarshalText() ([]byte, error) { return codec.MarshalText((*treeEncoding)(t)) }

// UnmarshalText is like [Tree.UnmarshalBinary] for the output of [Tree.MarshalText].
func (t *Tree) UnmarshalText(text []byte) error { return codec.UnmarshalText((*treeEncoding)(t), text) }

func (*treeEncoding) Accept(h codec.Header, payload uint64) error {
	if err := h.Check(1, 3); err != nil {
		return err
	}
	switch {
	case payload%entrySize != 0:
		return corrupt("payload of %d bytes, want a multiple of %d", payload, entrySize)
	case h.Must&flagSumOnly != 0 && h.Params[0] == 0:
		return corrupt("encoding uses WithSumSecret but has no secret check value")
	}
	return nil
}

// checkSecret returns ErrIncompatible unless the encoded tree has the same secret as k and uses it
// in the same way.
func (k *keying) checkSecret(h codec.Header) error {
	sumOnly := h.Must&flagSumOnly != 0
	switch check := h.Params[0]; {
	case check == hash64.Check(k.secret) && sumOnly == (k.secret != nil && !k.keyedPositions):
		return nil
	case check == 0:
		return incompatible("data was encoded without a secret, but the receiver has one")
	case k.secret == nil:
		return incompatible("data was encoded with a secret; create the receiver with the same one")
	case sumOnly == k.keyedPositions:
		return incompatible("the encoded tree and the receiver must both use WithSecret or both use WithSumSecret")
	}
	return incompatible("data was encoded with a different secret")
}

func (t *treeEncoding) Restore(h codec.Header, words []uint64) error {
	k := cmp.Or(t.keying, unkeyed)
	if err := k.checkSecret(h); err != nil {
		return err
	}
	for i := 2; i < len(words); i += 2 {
		if words[i] <= words[i-2] {
			return corrupt("position %#x after %#x, want ascending positions", words[i], words[i-2])
		}
	}
	from := newTree(k, h.Must&flagNoSketches == 0)
	b := from.newBuilder(len(words) / 2)
	for ; len(words) > 0; words = words[2:] {
		b.add(words[0], words[1])
	}
	b.finish()
	(*Tree)(t).moveFrom(from)
	return nil
}
