package compat

import (
	"encoding"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

// marshalSubjects returns a subject for each representation that v supports: binary, text and JSON.
// It is for small types that do not use the common envelope.
func marshalSubjects[T any](name string, v T, query func(out *queryResults, v T)) []subject {
	var list []subject
	form := func(suffix string, marshal func() ([]byte, error), unmarshal func(into *T, data []byte) error) {
		list = append(list, subject{
			name:  name + "-" + suffix,
			write: func(*testing.T) []byte { return must(marshal()) },
			query: func(t *testing.T, encoded []byte, out *queryResults) {
				var got T
				require.NoError(t, unmarshal(&got, encoded))
				query(out, got)
			},
		})
	}
	if m, ok := any(v).(encoding.BinaryMarshaler); ok {
		form("binary", m.MarshalBinary, func(into *T, data []byte) error {
			return any(into).(encoding.BinaryUnmarshaler).UnmarshalBinary(data)
		})
	}
	if m, ok := any(v).(encoding.TextMarshaler); ok {
		form("text", m.MarshalText, func(into *T, data []byte) error {
			return any(into).(encoding.TextUnmarshaler).UnmarshalText(data)
		})
	}
	form("json", func() ([]byte, error) { return json.Marshal(v) }, func(into *T, data []byte) error {
		return json.Unmarshal(data, into)
	})
	return list
}
