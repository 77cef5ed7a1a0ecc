package vclock

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"io"
	"strconv"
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
	// Unlike encoding/json, jsontext rejects duplicate names and invalid Unicode.
	dec := jsontext.NewDecoder(bytes.NewBuffer(data))
	decoded, err := c.readJSON(dec)
	if err != nil {
		return err
	}
	if _, err := dec.ReadToken(); err != io.EOF {
		return corrupt("JSON clock is followed by other data")
	}
	*c = decoded
	return nil
}

// readJSON reads one clock from dec. For JSON null, it returns c.
func (c Clock) readJSON(dec *jsontext.Decoder) (Clock, error) {
	first, err := dec.ReadToken()
	switch {
	case err != nil:
		return c, invalidJSON(err)
	case first.Kind() == jsontext.KindNull:
		return c, nil
	case first.Kind() == jsontext.KindString: // encoding/json writes a map key with MarshalText
		err := c.UnmarshalText([]byte(first.String()))
		return c, err
	case first.Kind() != jsontext.KindBeginObject:
		return c, corrupt("JSON clock is not an object")
	}
	var dots []Dot
	for {
		name, err := dec.ReadToken()
		if err != nil {
			return c, invalidJSON(err)
		}
		if name.Kind() == jsontext.KindEndObject {
			break
		}
		dot := Dot{ID: name.String()}
		counter, err := dec.ReadValue()
		if err != nil {
			return c, invalidJSON(err)
		}
		if dot.N, err = strconv.ParseUint(string(counter), 10, 64); err != nil || dot.N > maxCounter {
			return c, corrupt("counter of %s is not an integer from 0 to 2^62", quoteID(dot.ID))
		}
		dots = append(dots, dot)
	}
	if c, err = Make(dots...); err != nil {
		return c, corrupt("%w", err)
	}
	return c, nil
}

// invalidJSON truncates a syntax error, which can quote a whole name.
func invalidJSON(err error) error { return corrupt("JSON clock: %.150v", err) }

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
