package gateway

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMappedTrustWithIPv4Length(t *testing.T) {
	trust, err := parseTrust([]string{"::ffff:10.0.0.0/8"})
	require.NoError(t, err)
	for addr, want := range map[string]bool{"10.9.9.9": true, "::1": true, "11.0.0.1": false, "64:ff9b::11.0.0.1": false} {
		got := slices.ContainsFunc(trust, func(p netip.Prefix) bool { return p.Contains(netip.MustParseAddr(addr)) })
		assert.Equal(t, want, got, addr)
	}
}
