package compat

import (
	"encoding"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

// forms returns a subject for each of the binary, text and JSON forms of a small value,
// whose type has compact encodings of its own.
func forms[T any](name string, v T, ask func(a *answers, v T)) []subject {
	var list []subject
	form := func(suffix string, marshal func() ([]byte, error), unmarshal func(into *T, data []byte) error) {
		list = append(list, subject{
			name:  name + "-" + suffix,
			write: func(*testing.T) []byte { return must(marshal()) },
			ask: func(t *testing.T, encoded []byte, a *answers) {
				var got T
				require.NoError(t, unmarshal(&got, encoded))
				ask(a, got)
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
