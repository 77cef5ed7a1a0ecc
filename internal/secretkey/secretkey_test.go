package secretkey_test

import (
	"testing"

	"github.com/distkit/distkit/internal/secretkey"
	"github.com/stretchr/testify/require"
)

func TestBytes(t *testing.T) {
	for _, want := range [][16]byte{{}, {1, 15: 2}} {
		got, err := secretkey.Bytes(secretkey.New(want))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	_, err := secretkey.Bytes(secretkey.Key{})
	require.ErrorIs(t, err, secretkey.ErrUnset)
}

func TestRaw(t *testing.T) {
	require.Equal(t, "sixteen bytes...", secretkey.Raw(secretkey.New([16]byte([]byte("sixteen bytes...")))))
	require.Empty(t, secretkey.Raw(secretkey.Key{}))
}
