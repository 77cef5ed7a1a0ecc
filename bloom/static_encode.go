package bloom

import (
	"io"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/hash64"
)

// The Static format is specified in docs/formats.md.
const (
	staticVersion = 0
	staticParams  = 5 // seed, startSegments, segmentSlots, width, secret check value
	staticAlign   = 3
)

// staticEncoding implements the codec interfaces without adding methods to Static's public API.
type staticEncoding Static

func (s *staticEncoding) Format() codec.Format {
	return codec.Format{Kind: codec.BloomStatic, Version: staticVersion}
}

func (s *staticEncoding) Header() (codec.Header, int, bool) {
	if s.width == 0 {
		return codec.Header{}, 0, false
	}
	return codec.Header{
		Align:  staticAlign,
		Params: []uint64{s.seed, s.startSegments, s.segmentSlots, s.width, hash64.Check(s.hasher.Secret())},
	}, len(s.table), true
}

func (s *staticEncoding) AppendPayload(b []byte) []byte { return append(b, s.table...) }

func (s *staticEncoding) WritePayload(e *codec.Writer) error { return e.Bytes(s.table) }

func layoutFromHeader(h codec.Header) fuseLayout {
	return fuseLayout{seed: h.Params[0], startSegments: h.Params[1], segmentSlots: h.Params[2], width: h.Params[3]}.withDerivedFields()
}

func (s *staticEncoding) Accept(h codec.Header, payload uint64) error {
	if err := h.Check(staticParams, staticAlign); err != nil {
		return err
	}
	f := layoutFromHeader(h)
	switch {
	case f.width == 0 || f.width > 32:
		return codec.Corrupt(codec.BloomStatic, "fingerprints of %d bits, want 1 to 32", f.width)
	case f.startSegments == 0 && (f.seed != 0 || f.segmentSlots != 0):
		return codec.Corrupt(codec.BloomStatic, "0 segments, but the seed or a size is not 0")
	case f.startSegments != 0 && (f.segmentSlots < 4 || f.segmentSlots > maxSegmentSlots || f.segmentSlots&(f.segmentSlots-1) != 0):
		return codec.Corrupt(codec.BloomStatic, "segments of %d slots, want a power of two from 4 to 2^18", f.segmentSlots)
	case f.startSegments > maxSlots/4 || f.numSlots() > maxSlots:
		return codec.Corrupt(codec.BloomStatic, "%d segments of %d slots, want at most 2^40 slots", f.startSegments, f.segmentSlots)
	case f.tableBytes() != payload:
		return codec.Corrupt(codec.BloomStatic, "payload of %d bytes, want %d", payload, f.tableBytes())
	}
	return s.checkEncodedSize(payload)
}

func (s *staticEncoding) Restore(h codec.Header, table codec.Kept) error {
	if err := s.checkSecret(h); err != nil {
		return err
	}
	f := layoutFromHeader(h)
	for i := f.numSlots() * f.width; i < 8*uint64(len(table)); i++ {
		if table[i>>3]>>(i&7)&1 != 0 {
			return codec.Corrupt(codec.BloomStatic, "bits after the last fingerprint are set, want zeros")
		}
	}
	s.fuseLayout = f
	s.table = table
	return nil
}

// MarshalBinary returns the binary encoding of s. The format is documented at
// https://github.com/distkit/distkit/blob/main/docs/formats.md.
func (s *Static) MarshalBinary() ([]byte, error) { return codec.Append((*staticEncoding)(s), nil) }

// AppendBinary appends the encoding of s to b, with at most one allocation.
func (s *Static) AppendBinary(b []byte) ([]byte, error) { return codec.Append((*staticEncoding)(s), b) }

// UnmarshalBinary replaces s with the filter encoded in data. See [Filter.UnmarshalBinary] for
// possible errors.
func (s *Static) UnmarshalBinary(data []byte) error { return codec.Decode((*staticEncoding)(s), data) }

// WriteTo writes the encoding of s to w without buffering a full copy.
func (s *Static) WriteTo(w io.Writer) (int64, error) { return codec.Stream((*staticEncoding)(s), w) }

// ReadFrom decodes one value from r into s, without reading past its end. See [Filter.ReadFrom] for
// possible errors.
func (s *Static) ReadFrom(r io.Reader) (int64, error) { return codec.Read((*staticEncoding)(s), r) }

// MarshalText returns the binary encoding as base64, for use with encoding/json.
func (s *Static) MarshalText() ([]byte, error) { return codec.MarshalText((*staticEncoding)(s)) }

// UnmarshalText is like UnmarshalBinary but decodes the output of MarshalText.
func (s *Static) UnmarshalText(text []byte) error {
	return codec.UnmarshalText((*staticEncoding)(s), text)
}
