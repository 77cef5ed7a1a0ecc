package codec

import (
	"encoding/base64"
	"encoding/binary"

	"github.com/distkit/distkit/internal/hash64"
)

// Compact is a second envelope, for values that are often smaller than the first one, such as
// clocks in messages:
//
//	offset  size  field
//	0       1     version of the layout
//	1       4     low 32 bits of the XXH64 (seed 0) of the payload, little-endian
//	5       ..    payload
//
// It does not contain the kind, so only the receiver knows what it reads.
type Compact struct {
	Package string // the package and the value that errors name: "vclock" and "clock"
	Value   string
	Version byte // the layout that is written and read
	MaxSize int  // limit for the bytes of a payload
}

// CompactHeader is the number of bytes before the payload.
const CompactHeader = 1 + 4

// AppendHeader appends the bytes before a payload whose XXH64 is sum. If the payload does not
// exist yet, append it after a header with any sum, and call [Compact.SetSum].
func (c *Compact) AppendHeader(b []byte, sum uint64) []byte {
	return append(b, c.Version, byte(sum), byte(sum>>8), byte(sum>>16), byte(sum>>24))
}

// SetSum stores the checksum of a complete encoding.
func (c *Compact) SetSum(encoded []byte) {
	binary.LittleEndian.PutUint32(encoded[1:], uint32(hash64.Bytes(encoded[CompactHeader:])))
}

// Open checks an encoding and returns its payload, which aliases the encoding. The version is not part
// of the checksum, so damage to it can look like a newer version.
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
		return nil, Newer(c.Package, "version of %s is %d, this release reads up to %d", c.Value, version, c.Version)
	case version < c.Version:
		return nil, c.corrupt("version of %s is %d, want %d", c.Value, version, c.Version)
	}
	return payload, nil
}

func (c *Compact) corrupt(format string, args ...any) error {
	return CorruptIn(c.Package, format, args...)
}

// AppendText appends the text form of an encoding, which URLs, headers and cookies can contain:
// base64url without padding (RFC 4648, section 5).
func (c *Compact) AppendText(b, encoded []byte) []byte {
	return base64.RawURLEncoding.AppendEncode(b, encoded)
}

// DecodeText returns the encoding of a text form. It accepts only the exact text that
// [Compact.AppendText] appends.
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
