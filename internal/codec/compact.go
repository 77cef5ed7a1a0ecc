package codec

import (
	"encoding/base64"
	"encoding/binary"

	"github.com/distkit/distkit/internal/hash64"
)

// Compact is a minimal envelope for values, such as clocks in messages, that are often smaller than
// the standard envelope itself:
//
//	offset  size  field
//	0       1     layout version
//	1       4     low 32 bits of the payload's XXH64 (seed 0), little-endian
//	5       ..    payload
//
// It does not record the kind, so the reader must know which type to expect.
type Compact struct {
	Package string // package name for error messages, such as "vclock"
	Value   string // what error messages call the value, such as "clock"
	Version byte   // the only layout version that is written and read
	MaxSize int    // maximum payload size in bytes
}

// CompactHeader is the size in bytes of a [Compact] header.
const CompactHeader = 1 + 4

// AppendHeader appends the header for a payload whose XXH64 is sum. If the checksum is not known
// yet, use any value, append the payload, and then call [Compact.SetSum].
func (c *Compact) AppendHeader(b []byte, sum uint64) []byte {
	return append(b, c.Version, byte(sum), byte(sum>>8), byte(sum>>16), byte(sum>>24))
}

// SetSum computes the checksum of a complete encoding and stores it in the header.
func (c *Compact) SetSum(encoded []byte) {
	binary.LittleEndian.PutUint32(encoded[1:], uint32(hash64.Bytes(encoded[CompactHeader:])))
}

// Open validates an encoding and returns its payload, which aliases encoded. The checksum does not
// cover the version, so a corrupt version byte can be reported as [ErrNewerVersion].
func (c *Compact) Open(encoded []byte) (payload []byte, err error) {
	if len(encoded) < CompactHeader {
		return nil, c.corrupt("size of %s is %d bytes, want at least %d", c.Value, len(encoded), CompactHeader)
	}
	payload = encoded[CompactHeader:]
	if len(payload) > c.MaxSize {
		return nil, c.corrupt("size of %s is %d bytes, want at most %d", c.Value, len(encoded), CompactHeader+c.MaxSize)
	}
	if binary.LittleEndian.Uint32(encoded[1:]) != uint32(hash64.Bytes(payload)) {
		return nil, c.corrupt("checksum of %s does not match", c.Value)
	}
	switch version := encoded[0]; {
	case version > c.Version:
		return nil, Newer(c.Package, "version of %s is %d, but this release reads up to %d", c.Value, version, c.Version)
	case version < c.Version:
		return nil, c.corrupt("version of %s is %d, want %d", c.Value, version, c.Version)
	}
	return payload, nil
}

func (c *Compact) corrupt(format string, args ...any) error {
	return CorruptIn(c.Package, format, args...)
}

// AppendText appends the text form of an encoding to b. It uses unpadded base64url (RFC 4648,
// section 5), which is safe in URLs, headers and cookies.
func (c *Compact) AppendText(b, encoded []byte) []byte {
	return base64.RawURLEncoding.AppendEncode(b, encoded)
}

// DecodeText is the inverse of [Compact.AppendText]. It rejects non-canonical base64.
func (c *Compact) DecodeText(text []byte) ([]byte, error) {
	if size := base64.RawURLEncoding.DecodedLen(len(text)); size-CompactHeader > c.MaxSize {
		return nil, c.corrupt("size of %s is %d bytes, want at most %d", c.Value, size, CompactHeader+c.MaxSize)
	}
	encoded, err := decodeBase64(base64.RawURLEncoding, text)
	if err != nil {
		return nil, c.corrupt("%s: %w", c.Value, err)
	}
	return encoded, nil
}
