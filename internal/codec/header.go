package codec

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
)

const (
	magic0    = 0xD1
	magic1    = 0x6B
	maxParams = 15
	fixedSize = 8 // magic, kind, version, flags, parameter count and alignment
	lenSize   = 8
	sumSize   = 8
	minSize   = fixedSize + lenSize + sumSize
)

// Header holds the envelope fields that precede the payload.
type Header struct {
	Kind    Kind
	Version byte
	Must    byte // critical flags: readers must reject unknown bits
	May     byte // optional flags: readers may ignore unknown bits
	Align   byte // log2 of the payload's alignment: 0, 3 or 6
	Params  []uint64
}

// size returns the header's encoded size in bytes, including padding.
func (h Header) size() int {
	n := fixedSize + 8*len(h.Params) + lenSize
	a := 1 << h.Align
	return (n + a - 1) &^ (a - 1)
}

// Size returns the total size of an encoding, given its payload size in bytes.
func (h Header) Size(payload int) int { return h.size() + payload + sumSize }

// Check returns an error wrapping [ErrCorrupt] unless the header has the given parameter count and
// alignment.
func (h Header) Check(params int, align byte) error {
	switch {
	case len(h.Params) != params:
		return Corrupt(h.Kind, "%d parameters, want %d", len(h.Params), params)
	case h.Align != align:
		return Corrupt(h.Kind, "alignment is 2^%d, want 2^%d", h.Align, align)
	}
	return nil
}

// AppendHeader appends the header for a payload of the given size in bytes. It also reserves
// capacity for the payload and checksum, so that the whole encoding needs at most one allocation.
func AppendHeader(b []byte, h Header, payload int) []byte {
	return h.append(slices.Grow(b, h.Size(payload)), payload)
}

func (h Header) append(b []byte, payload int) []byte {
	start := len(b)
	b = append(b, magic0, magic1, byte(h.Kind), h.Version, h.Must, h.May, byte(len(h.Params)), h.Align)
	for _, p := range h.Params {
		b = binary.LittleEndian.AppendUint64(b, p)
	}
	b = binary.LittleEndian.AppendUint64(b, uint64(payload))
	for len(b)-start < h.size() {
		b = append(b, 0)
	}
	return b
}

// AppendWords appends ws to b in little-endian byte order.
func AppendWords(b []byte, ws []uint64) []byte {
	n := len(b)
	b = slices.Grow(b, 8*len(ws))[:n+8*len(ws)]
	for dst := b[n:]; len(ws) > 0; dst, ws = dst[8:], ws[1:] {
		binary.LittleEndian.PutUint64(dst, ws[0])
	}
	return b
}

// Words decodes a payload as little-endian 64-bit words. Its length must be a multiple of 8.
func Words(payload []byte) []uint64 {
	ws := make([]uint64, len(payload)/8)
	for i := range ws {
		ws[i] = binary.LittleEndian.Uint64(payload[8*i:])
	}
	return ws
}

// AppendSum completes the encoding that begins at b[start] by appending its checksum.
func AppendSum(b []byte, start int) []byte {
	return binary.LittleEndian.AppendUint64(b, xxhash.Sum64(b[start:]))
}

// Parse validates that data holds exactly one encoding in format f, and returns its header and
// payload. The payload aliases data; only the parameters are allocated. The caller must still call
// [Header.Check] and validate the parameters and payload.
func Parse(data []byte, f Format) (h Header, payload []byte, err error) {
	if len(data) < minSize {
		return Header{}, nil, Corrupt(f.Kind, "%d bytes, want at least %d", len(data), minSize)
	}
	h, err = parseFixed([fixedSize]byte(data), f.Kind)
	if err != nil {
		return Header{}, nil, err
	}
	if len(data) < h.size()+sumSize {
		return Header{}, nil, Corrupt(f.Kind, "%d bytes, want at least %d", len(data), h.size()+sumSize)
	}
	length, err := h.parseRest(data[fixedSize:h.size()])
	if err != nil {
		return Header{}, nil, err
	}
	if have := len(data) - h.size() - sumSize; have != length {
		return Header{}, nil, Corrupt(f.Kind, "payload of %d bytes, header says %d", have, length)
	}
	body := data[:len(data)-sumSize]
	sum := binary.LittleEndian.Uint64(data[len(body):])
	if got := xxhash.Sum64(body); got != sum {
		return Header{}, nil, Corrupt(f.Kind, "checksum is %016x, want %016x", got, sum)
	}
	return h, body[h.size():], f.check(h)
}

// parseFixed parses the fixed-size start of a header, which must be of kind k. It allocates Params,
// and [Header.parseRest] fills it in.
func parseFixed(b [fixedSize]byte, k Kind) (Header, error) {
	h := Header{Kind: Kind(b[2]), Version: b[3], Must: b[4], May: b[5], Align: b[7]}
	switch {
	case b[0] != magic0 || b[1] != magic1:
		return h, Corrupt(k, "begins with %#02x %#02x, want %#02x %#02x", b[0], b[1], magic0, magic1)
	case h.Kind != k:
		return h, Corrupt(k, "holds %v, want %v", h.Kind, k)
	case b[6] > maxParams:
		return h, Corrupt(k, "%d parameters, want at most %d", b[6], maxParams)
	case h.Align != 0 && h.Align != 3 && h.Align != 6:
		return h, Corrupt(k, "alignment is 2^%d, want 2^0, 2^3 or 2^6", h.Align)
	}
	h.Params = make([]uint64, b[6])
	return h, nil
}

// parseRest parses the header bytes after the fixed-size part. It fills in h.Params, verifies the
// padding, and returns the payload length.
func (h Header) parseRest(b []byte) (length int, err error) {
	for i := range h.Params {
		h.Params[i] = binary.LittleEndian.Uint64(b[8*i:])
	}
	b = b[8*len(h.Params):]
	n := binary.LittleEndian.Uint64(b)
	if n > math.MaxInt-uint64(h.size()+sumSize) {
		return 0, Corrupt(h.Kind, "payload of %d bytes is too large for this platform", n)
	}
	for _, c := range b[lenSize:] {
		if c != 0 {
			return 0, Corrupt(h.Kind, "padding contains %#02x, want zeros", c)
		}
	}
	return int(n), nil
}

// EncodeText returns the text form of an encoding, which is standard padded base64.
func EncodeText(encoded []byte) []byte {
	return base64.StdEncoding.AppendEncode(nil, encoded)
}

// DecodeText is the inverse of [EncodeText]. It rejects non-canonical base64.
func DecodeText(k Kind, text []byte) ([]byte, error) {
	encoded, err := decodeBase64(base64.StdEncoding, text)
	if err != nil {
		return nil, Corrupt(k, "%w", err)
	}
	return encoded, nil
}

// decodeBase64 decodes text and rejects it unless it is canonical. Strict mode rejects nonzero
// trailing bits but still skips line breaks, so those are detected by comparing lengths.
func decodeBase64(e *base64.Encoding, text []byte) ([]byte, error) {
	data, err := e.Strict().AppendDecode(nil, text)
	if err != nil {
		return nil, fmt.Errorf("text is not base64: %w", err)
	}
	if e.EncodedLen(len(data)) != len(text) {
		return nil, errors.New("text must not contain line breaks")
	}
	return data, nil
}
