package clientip

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
)

// The tests of httplimit (client_ip_test.go, keys_test.go) and grpclimit (keys_test.go) have further
// cases, with real requests.
func TestKey(t *testing.T) {
	proxies := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
	for _, c := range []struct {
		name   string
		peer   string
		header string
		values []string
		want   string // empty for an error
	}{
		{"a stranger's header is ignored", "192.0.2.1", "", []string{"198.51.100.1"}, "192.0.2.1"},
		{"IPv4 in IPv6", "::ffff:192.0.2.1", "", nil, "192.0.2.1"},
		{"IPv6 counts by its /64", "2001:db8::1:2", "", nil, "2001:db8::"},
		{"a proxy without the header", "10.0.0.1", "", nil, "10.0.0.1"},
		{"the rightmost stranger", "10.0.0.1", "", []string{"198.51.100.1, 192.0.2.1", "10.0.0.2"}, "192.0.2.1"},
		{"a port", "10.0.0.1", "", []string{"192.0.2.1:443"}, "192.0.2.1"},
		{"a unix socket behind nginx", "10.0.0.1", "", []string{"unix:"}, "127.0.0.1"},
		{"no address", "10.0.0.1", "", []string{"alice"}, ""},
		{"Forwarded", "10.0.0.1", "forwarded", []string{`for=192.0.2.1, proto=https;for="[2001:db8::1]:80"`}, "2001:db8::"},
		{"a hidden client counts for its proxy", "10.0.0.1", "Forwarded", []string{"for=_hidden, for=10.0.0.2"}, "10.0.0.2"},
		{"an open quote", "10.0.0.1", "Forwarded", []string{`for="192.0.2.1`}, ""},
		{"one address", "10.0.0.1", "X-Real-IP", []string{"192.0.2.1"}, "192.0.2.1"},
		{"a list in place of one address", "10.0.0.1", "X-Real-IP", []string{"192.0.2.1, 192.0.2.2"}, ""},
	} {
		key, err := New(proxies, c.header, 0).Key(netip.MustParseAddr(c.peer), func(string) []string { return c.values })
		assert.Equal(t, c.want, key, c.name)
		assert.Equal(t, c.want == "", err != nil, "%s: %v", c.name, err)
	}
}
