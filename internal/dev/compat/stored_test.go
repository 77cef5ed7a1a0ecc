package compat

import (
	"bytes"
	"encoding"
	"encoding/base64"
	"encoding/gob"
	"encoding/json"
	"io"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

// stored describes a test value of a type that uses the common envelope.
type stored[T any] struct {
	name        string
	make        func() T
	newReceiver func() T // returns a value to decode into
	query       func(out *queryResults, v T)
}

func value[T any](name string, make, into func() T, query func(out *queryResults, v T)) stored[T] {
	return stored[T]{name, make, into, query}
}

// encodings returns a subject for each value. If the type supports gob, it adds a subject for the
// gob encoding of the first value.
func encodings[T any](all ...stored[T]) []subject {
	var list []subject
	if _, ok := any(all[0].newReceiver()).(encoding.BinaryMarshaler); ok {
		list = append(list, all[0].gob())
	}
	for _, s := range all {
		list = append(list, s.encoded())
	}
	return list
}

// encoded returns the subject for the value's binary encoding. It also covers the text encoding,
// which is the same bytes in base64.
func (s stored[T]) encoded() subject {
	return subject{
		name:  s.name,
		write: func(t *testing.T) []byte { return encode(t, s.make()) },
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			first := ""
			for _, d := range decoders {
				v := s.newReceiver()
				known, err := d.decode(v, encoded)
				if !known {
					continue
				}
				require.NoError(t, err, d.name)
				var got queryResults
				s.query(&got, v)
				if first == "" {
					first = got.String()
				}
				require.Equal(t, first, got.String(), "query results differ after decoding with %s", d.name)
			}
			require.NotEmpty(t, first, "%T has no decoding method", s.newReceiver())
			out.WriteString(first)

			// A program that restarts decodes into a value that it created with the same arguments.
			if v, ok := any(s.make()).(encoding.BinaryUnmarshaler); ok {
				err := v.UnmarshalBinary(encoded)
				// The first release's panes were smaller, and this subject's limit has no room for both filters.
				if s.name == "bloom/rotating-secret" && err != nil {
					require.ErrorContains(t, err, "WithMaxBytes is 200, which leaves no room")
					return
				}
				require.NoError(t, err, "decoding into a value with the same arguments")
			}
		},
	}
}

// gob returns the subject for the value's gob encoding.
func (s stored[T]) gob() subject {
	type record struct{ Value T }
	return subject{
		name:          s.name + "-gob",
		unstableBytes: true, // gob assigns type IDs in order of first use
		write: func(t *testing.T) []byte {
			var b bytes.Buffer
			require.NoError(t, gob.NewEncoder(&b).Encode(record{s.make()}))
			return b.Bytes()
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			r := record{s.newReceiver()}
			require.NoError(t, gob.NewDecoder(bytes.NewReader(encoded)).Decode(&r))
			s.query(out, r.Value)
		},
	}
}

// encode returns v's encoding, after checking that all of its encoding methods agree.
func encode(t *testing.T, v any) []byte {
	var encoded []byte
	if m, ok := v.(encoding.BinaryMarshaler); ok {
		encoded = must(m.MarshalBinary())
	}
	if w, ok := v.(io.WriterTo); ok {
		var b bytes.Buffer
		must(w.WriteTo(&b))
		if encoded == nil {
			encoded = b.Bytes()
		}
		require.Equal(t, encoded, b.Bytes(), "WriteTo")
	}
	require.NotEmpty(t, encoded, "%T has no encoding method", v)
	if m, ok := v.(encoding.BinaryAppender); ok {
		require.Equal(t, "before"+string(encoded), string(must(m.AppendBinary([]byte("before")))), "AppendBinary")
	}
	if m, ok := v.(encoding.TextMarshaler); ok {
		text := base64.StdEncoding.EncodeToString(encoded)
		require.Equal(t, text, string(must(m.MarshalText())), "MarshalText")
		require.Equal(t, `"`+text+`"`, string(must(json.Marshal(v))), "JSON")
	}
	return encoded
}

// decoders lists the ways to decode a value. Each reports whether the value's type supports it.
var decoders = []struct {
	name   string
	decode func(v any, encoded []byte) (known bool, err error)
}{
	{"UnmarshalBinary", func(v any, encoded []byte) (bool, error) {
		u, ok := v.(encoding.BinaryUnmarshaler)
		if !ok {
			return false, nil
		}
		return true, u.UnmarshalBinary(encoded)
	}},
	{"ReadFrom", func(v any, encoded []byte) (bool, error) {
		r, ok := v.(io.ReaderFrom)
		if !ok {
			return false, nil
		}
		_, err := r.ReadFrom(io.MultiReader(iotest.OneByteReader(bytes.NewReader(encoded)), bytes.NewReader(encoded)))
		return true, err
	}},
	{"UnmarshalText", func(v any, encoded []byte) (bool, error) {
		u, ok := v.(encoding.TextUnmarshaler)
		if !ok {
			return false, nil
		}
		return true, u.UnmarshalText([]byte(base64.StdEncoding.EncodeToString(encoded)))
	}},
	{"JSON", func(v any, encoded []byte) (bool, error) {
		if _, ok := v.(encoding.TextUnmarshaler); !ok {
			return false, nil
		}
		return true, json.Unmarshal([]byte(`"`+base64.StdEncoding.EncodeToString(encoded)+`"`), v)
	}},
}
