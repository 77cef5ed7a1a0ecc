package setting_test

import (
	"net/netip"
	"testing"

	"github.com/distkit/distkit/internal/setting"
	"github.com/stretchr/testify/require"
)

func TestBSON(t *testing.T) {
	want := netip.MustParseAddr("10.0.0.7")
	data, err := setting.MarshalBSON(want)
	require.NoError(t, err)
	require.Equal(t, "\x18\x00\x00\x00\x02text\x00\x09\x00\x00\x0010.0.0.7\x00\x00", string(data))

	var got netip.Addr
	for _, valid := range []string{string(data), "", "\x05\x00\x00\x00\x00"} { // null and {} change nothing
		require.NoError(t, setting.UnmarshalBSON(&got, []byte(valid)))
		require.Equal(t, want, got)
	}
	for n := 1; n < len(data); n++ {
		require.ErrorContains(t, setting.UnmarshalBSON(&got, data[:n]), "want a document with one string named text")
	}
}
