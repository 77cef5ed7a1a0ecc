package vclock

import (
	"fmt"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// MarshalJSON encodes the clock as an object sorted by ID, such as {"a":1,"b":2}. Equal clocks
// encode identically. It fails if an ID is not valid UTF-8, and in the same cases as
// [Clock.AppendBinary]. Languages that parse numbers as floats, such as JavaScript, lose precision
// above 2^53.
func (c Clock) MarshalJSON() ([]byte, error) {
	if err := c.checkEncodable(); err != nil {
		return nil, err
	}
	for id := range c.All() {
		if !utf8.ValidString(id) {
			return nil, fmt.Errorf("vclock: id %s is not UTF-8, which JSON requires", quoteID(id))
		}
	}
	return c.appendObject(nil, ","), nil
}

// appendObject appends the clock in JSON object notation, with sep between entries. The result is
// valid JSON only if all IDs are valid UTF-8.
func (c Clock) appendObject(b []byte, sep string) []byte {
	b = append(b, '{')
	start := len(b)
	for id, n := range c.All() {
		if len(b) > start {
			b = append(b, sep...)
		}
		b = appendQuoted(b, id)
		b = append(b, ':')
		b = strconv.AppendUint(b, n, 10)
	}
	return append(b, '}')
}

// UnmarshalJSON decodes a JSON object of counters into c, accepting any key order and white space.
// Counters must be plain decimal integers from 0 to 2^62, and zeros are dropped. It also accepts a
// string holding a [Clock.MarshalText] token, the form used for map keys. JSON null is a no-op.
//
// It returns [ErrCorrupt] if an ID is repeated, longer than 1024 bytes or not valid Unicode, or if
// the clock exceeds 64 KiB. On error, c is unchanged.
func (c *Clock) UnmarshalJSON(data []byte) error {
	r := jsonReader{data: data}
	r.skipSpace()
	switch rest := data[r.i:]; {
	case string(rest) == "null":
		return nil
	case len(rest) > 0 && rest[0] == '"':
		return c.unmarshalToken(&r)
	}
	dots, err := r.object()
	if err != nil {
		return err
	}
	made, err := Make(dots...)
	if err != nil {
		return corrupt("%w", err)
	}
	*c = made
	return nil
}

// unmarshalToken decodes a JSON string containing a MarshalText token. This supports clocks as map
// keys, which encoding/json writes with MarshalText but reads with UnmarshalJSON.
func (c *Clock) unmarshalToken(r *jsonReader) error {
	text, err := r.str()
	if err != nil {
		return err
	}
	r.skipSpace()
	if r.i != len(r.data) {
		return corrupt("JSON clock is followed by other data at byte %d", r.i)
	}
	return c.UnmarshalText([]byte(text))
}

// appendQuoted appends id as a JSON string. Invalid UTF-8 bytes are written as \x escapes, which
// are readable but not valid JSON.
func appendQuoted(b []byte, id string) []byte {
	const hex = "0123456789abcdef"
	b = append(b, '"')
	for i := 0; i < len(id); {
		r, size := utf8.DecodeRuneInString(id[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			b = append(b, '\\', 'x', hex[id[i]>>4], hex[id[i]&15])
		case r == '"' || r == '\\':
			b = append(b, '\\', byte(r))
		case r < ' ':
			b = append(b, '\\', 'u', '0', '0', hex[r>>4], hex[r&15])
		default:
			b = append(b, id[i:i+size]...)
		}
		i += size
	}
	return append(b, '"')
}

// jsonReader parses a JSON object of counters. It replaces encoding/json, which accepts duplicate
// keys and silently replaces invalid Unicode.
type jsonReader struct {
	data []byte
	i    int
}

func (r *jsonReader) skipSpace() {
	for r.i < len(r.data) {
		switch r.data[r.i] {
		case ' ', '\t', '\n', '\r':
			r.i++
		default:
			return
		}
	}
}

// consume skips white space, then consumes the next byte if it is b. It reports whether it did.
func (r *jsonReader) consume(b byte) bool {
	r.skipSpace()
	if r.i < len(r.data) && r.data[r.i] == b {
		r.i++
		return true
	}
	return false
}

func (r *jsonReader) object() ([]Dot, error) {
	var dots []Dot
	seen := make(map[string]bool) // detects duplicates even among zero counters, which Make ignores
	if !r.consume('{') {
		return nil, corrupt("JSON clock is not an object")
	}
	for !r.consume('}') {
		if len(dots) > 0 && !r.consume(',') {
			return nil, corrupt("JSON clock is missing ',' or '}' at byte %d", r.i)
		}
		id, err := r.str()
		if err != nil {
			return nil, err
		}
		if seen[id] {
			return nil, corrupt("id %s appears more than once", quoteID(id))
		}
		seen[id] = true
		if !r.consume(':') {
			return nil, corrupt("JSON clock is missing ':' at byte %d", r.i)
		}
		n, err := r.counter(id)
		if err != nil {
			return nil, err
		}
		dots = append(dots, Dot{id, n})
	}
	r.skipSpace()
	if r.i != len(r.data) {
		return nil, corrupt("JSON clock is followed by other data at byte %d", r.i)
	}
	return dots, nil
}

func (r *jsonReader) counter(id string) (uint64, error) {
	r.skipSpace()
	start := r.i
	for r.i < len(r.data) && r.data[r.i] >= '0' && r.data[r.i] <= '9' {
		r.i++
	}
	digits := r.data[start:r.i]
	n, err := strconv.ParseUint(string(digits), 10, 64)
	if err != nil || n > maxCounter || len(digits) > 1 && digits[0] == '0' {
		return 0, corrupt("counter of %s is not an integer from 0 to 2^62", quoteID(id))
	}
	return n, nil
}

// str parses a JSON string. It rejects invalid UTF-8 and unpaired surrogates.
func (r *jsonReader) str() (string, error) {
	if !r.consume('"') {
		return "", corrupt("JSON clock has no string at byte %d", r.i)
	}
	var id []byte
	for start := r.i; r.i < len(r.data); {
		switch b := r.data[r.i]; {
		case b == '"':
			r.i++
			if !utf8.Valid(id) {
				return "", corrupt("id at byte %d is not UTF-8", start)
			}
			return string(id), nil
		case b < ' ':
			return "", corrupt("id at byte %d contains a control character", start)
		case b == '\\':
			c, ok := r.escape()
			if !ok {
				return "", corrupt("id at byte %d contains an invalid escape", start)
			}
			id = utf8.AppendRune(id, c)
		default:
			id = append(id, b)
			r.i++
		}
	}
	return "", corrupt("JSON clock has an unterminated string")
}

// escape parses one escape sequence, or two if they form a surrogate pair.
func (r *jsonReader) escape() (rune, bool) {
	if r.i+1 >= len(r.data) {
		return 0, false
	}
	b := r.data[r.i+1]
	r.i += 2
	switch b {
	case '"', '\\', '/':
		return rune(b), true
	case 'b':
		return '\b', true
	case 'f':
		return '\f', true
	case 'n':
		return '\n', true
	case 'r':
		return '\r', true
	case 't':
		return '\t', true
	case 'u':
	default:
		return 0, false
	}
	c, ok := r.hex()
	if !ok || !utf16.IsSurrogate(c) {
		return c, ok
	}
	if r.i+1 >= len(r.data) || r.data[r.i] != '\\' || r.data[r.i+1] != 'u' {
		return 0, false
	}
	r.i += 2
	low, ok := r.hex()
	c = utf16.DecodeRune(c, low)
	return c, ok && c != utf8.RuneError
}

// hex reads four hexadecimal digits.
func (r *jsonReader) hex() (rune, bool) {
	if len(r.data)-r.i < 4 {
		return 0, false
	}
	v, err := strconv.ParseUint(string(r.data[r.i:r.i+4]), 16, 16)
	r.i += 4
	return rune(v), err == nil
}
