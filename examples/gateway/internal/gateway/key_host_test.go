package gateway

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Backends serve every spelling of a host, so they must all share its limit.
func TestKeyByHost(t *testing.T) {
	key, err := keyFunc("header:Host", nil)
	require.NoError(t, err)
	for want, hosts := range map[string][]string{
		"shop.test":     {"shop.test", "Shop.test", "shop.test.", "shop.test:1", "shop.test.:1:1"},
		"[2001:db8::1]": {"[2001:db8::1]", "[2001:DB8::1]:80"},
	} {
		for _, host := range hosts {
			got, err := key(&http.Request{Host: host})
			require.NoError(t, err)
			assert.Equal(t, want, got, host)
		}
	}
}
