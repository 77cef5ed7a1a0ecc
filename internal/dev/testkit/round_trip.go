package testkit

import (
	"encoding"
	"testing"

	"github.com/stretchr/testify/require"
)

// RoundTrip encodes v and decodes it into a new zero value. A randomized test that continues with
// the copy also checks the state that the decoder rebuilds, which Equal does not compare.
func RoundTrip[T any, P interface {
	*T
	encoding.BinaryMarshaler
	encoding.BinaryUnmarshaler
}](t testing.TB, v P) P {
	t.Helper()
	data, err := v.MarshalBinary()
	require.NoError(t, err)
	decoded := P(new(T))
	require.NoError(t, decoded.UnmarshalBinary(data))
	return decoded
}
