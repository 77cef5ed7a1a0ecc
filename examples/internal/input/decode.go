package input

import (
	"bufio"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const byteOrderMark = "\ufeff"

// decode returns a reader that decompresses gzip, converts UTF-16 and drops a byte order mark. It
// detects the format from the first bytes of r, and rejects input that is not text.
func decode(r io.Reader) (io.Reader, error) {
	text, head, err := peek(r)
	if err == nil && strings.HasPrefix(head, "\x1f\x8b") {
		if r, err = gzip.NewReader(text); err == nil {
			text, head, err = peek(r)
		}
		if err != nil {
			return nil, fmt.Errorf("decompressing gzip: %w", err)
		}
	}
	if order := utf16Order(head); err == nil && order != nil {
		text, head, err = peek(&utf16Reader{r: text, order: order})
	}
	if err != nil {
		return nil, err
	}
	if format := nonTextFormat(head); format != "" {
		return nil, fmt.Errorf("content is %s, want plain or gzip-compressed text", format)
	}
	if strings.HasPrefix(head, byteOrderMark) {
		_, err = text.Discard(len(byteOrderMark))
	}
	return text, err
}

// peek returns a buffered reader for r and its first bytes, without consuming them. It blocks for
// only a few bytes, so that interactive input works.
func peek(r io.Reader) (*bufio.Reader, string, error) {
	b := bufio.NewReader(r)
	for {
		_, err := b.Peek(b.Buffered() + 1)
		if err != nil && err != io.EOF {
			return nil, "", err
		}
		buffered, _ := b.Peek(b.Buffered()) // cannot fail
		if head := string(buffered); err == io.EOF || identifiesFormat(head) {
			return b, head, nil
		}
	}
}

// identifiesFormat reports whether head is long enough to detect the format. A complete line can be
// shorter than the longest signature, because no signature contains a line ending.
func identifiesFormat(head string) bool {
	const longestSignature = 6
	partialUTF16 := len(head) < 4 && strings.Contains(head, "\x00") // see utf16Order
	return len(head) >= longestSignature || strings.ContainsAny(head, "\r\n") && !partialUTF16
}

// signatures maps the magic numbers of unsupported formats to descriptions for error messages.
var signatures = map[string]string{
	"\x1f\x8b":           "compressed with gzip twice",
	"\x28\xb5\x2f\xfd":   "compressed with zstd",
	"\xfd7zXZ":           "compressed with xz",
	"BZh":                "compressed with bzip2",
	"\x04\x22\x4d\x18":   "compressed with lz4",
	"\x1f\x9d":           "compressed with compress(1)",
	"PK\x03\x04":         "a zip archive or an Office document",
	"7z\xbc\xaf\x27\x1c": "a 7z archive",
	"Rar!":               "a rar archive",
	"PAR1":               "a Parquet file",
	"%PDF-":              "a PDF document",
	"\xff\xfe\x00\x00":   "UTF-32",
	"\x00\x00\xfe\xff":   "UTF-32",
}

// nonTextFormat describes the format of a file that starts with head, or returns "" if it looks
// like text. Text may contain control characters, as in a colored log, or invalid UTF-8, but rarely
// both.
func nonTextFormat(head string) string {
	control := strings.ContainsFunc(head, func(r rune) bool { return r < '\a' || r > '\r' && r < '\x1a' })
	// head may end in the middle of a character, so validate only up to the last ASCII byte.
	lastASCII := strings.LastIndexFunc(head, func(r rune) bool { return r < utf8.RuneSelf })
	invalidUTF8 := !utf8.ValidString(head[:lastASCII+1])
	for signature, format := range signatures {
		if strings.HasPrefix(head, signature) && (control || invalidUTF8 || !utf8.ValidString(signature)) {
			return format
		}
	}
	switch {
	case strings.HasPrefix(head[min(257, len(head)):], "ustar") && control:
		return "a tar archive"
	case strings.Contains(head, "\x00"), control && invalidUTF8:
		return "binary data"
	}
	return ""
}

// utf16Order returns the byte order if head starts with a UTF-16 byte order mark or two ASCII
// characters in UTF-16. Otherwise it returns nil.
func utf16Order(head string) binary.ByteOrder {
	ascii := func(u uint16) bool { return u >= '\t' && u < utf8.RuneSelf }
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		b := []byte(head[:min(4, len(head))] + "\xff\xff\xff\xff")
		first, second := order.Uint16(b), order.Uint16(b[2:])
		hasBOM := len(head) >= 2 && first == 0xfeff && second != 0
		if hasBOM || ascii(first) && ascii(second) {
			return order
		}
	}
	return nil
}

// utf16Reader converts UTF-16 to UTF-8.
type utf16Reader struct {
	r       *bufio.Reader
	order   binary.ByteOrder
	pending []byte // converted bytes that Read has not returned yet
	err     error  // returned by Read once pending is drained
}

var errUTF16 = errors.New("UTF-16 text has an incomplete character")

func (u *utf16Reader) Read(p []byte) (int, error) {
	for u.err == nil && len(u.pending) < len(p) && (len(u.pending) == 0 || u.r.Buffered() > 0) {
		var r rune
		r, u.err = u.readUnit()
		if u.err == nil && utf16.IsSurrogate(r) {
			low, _ := u.readUnit() // 0 on error, which DecodeRune rejects
			if r = utf16.DecodeRune(r, low); r == utf8.RuneError {
				u.err = errUTF16
			}
		}
		if u.err == nil {
			u.pending = utf8.AppendRune(u.pending, r)
		}
	}
	if len(u.pending) == 0 {
		return 0, u.err
	}
	n := copy(p, u.pending)
	u.pending = append(u.pending[:0], u.pending[n:]...)
	return n, nil
}

// readUnit reads one UTF-16 code unit.
func (u *utf16Reader) readUnit() (rune, error) {
	b, err := u.r.Peek(2)
	if len(b) == 1 && err == io.EOF {
		return 0, errUTF16
	}
	if err != nil {
		return 0, err
	}
	r := rune(u.order.Uint16(b))
	_, err = u.r.Discard(2)
	return r, err
}
