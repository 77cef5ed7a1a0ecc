//go:build linux

package proxies

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Only Linux assigns all these loopback addresses by default. The tests play the CDN by connecting from
// its address, and a proxy connects to the server from proxyIP.
const (
	proxyIP    = "127.0.0.1"
	cdnIP      = "127.0.0.2"
	strangerIP = "127.0.0.3"
	probeIP    = "127.0.0.4"
)

// startSite starts a proxy in front of a server that allows one request per client, and trusts both the
// proxy and the CDN. It returns a function that sends a request through the proxy.
func startSite(t *testing.T, start proxy, p protocol, proxyTrusts string) func(fromIP, forwardedFor string) (allowed bool) {
	limit, err := ratelimit.NewKeyed(ratelimit.PerHour(1))
	require.NoError(t, err)
	upstream := p.serve(t, limit, netip.MustParsePrefix(proxyIP+"/32"), netip.MustParsePrefix(cdnIP+"/32"))
	addr := start(t, upstream, proxyTrusts)
	send := func(fromIP, forwardedFor string) (allowed bool, err error) {
		return p.send(t.Context(), &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(fromIP)}}, addr, forwardedFor)
	}
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		_, err := send(probeIP, probeIP)
		assert.NoError(t, err)
	}, time.Minute, 20*time.Millisecond, "the proxy did not start")

	return func(fromIP, forwardedFor string) bool {
		allowed, err := send(fromIP, forwardedFor)
		require.NoError(t, err)
		return allowed
	}
}

func TestBehindCDN(t *testing.T) {
	for proxyName, start := range proxies {
		for protocolName, p := range protocols {
			name := proxyName + "/" + protocolName
			t.Run(name+"/default settings", func(t *testing.T) {
				allowed := startSite(t, start, p, "")
				assert.True(t, allowed(cdnIP, "192.0.2.1"), "the first client")
				assert.False(t, allowed(cdnIP, "192.0.2.2"), "a second client shares its limit")
			})
			t.Run(name+"/trusted CDN", func(t *testing.T) {
				allowed := startSite(t, start, p, cdnIP+"/32")
				assert.True(t, allowed(cdnIP, "192.0.2.1"), "the first client")
				assert.True(t, allowed(cdnIP, "192.0.2.2"), "a second client has its own limit")
				assert.False(t, allowed(cdnIP, "192.0.2.1"), "the first client again")
				assert.False(t, allowed(cdnIP, "192.0.2.3, 192.0.2.1"), "the first client with a spoofed address")
				assert.True(t, allowed(strangerIP, "192.0.2.4"), "a client that bypasses the CDN")
				assert.False(t, allowed(strangerIP, "192.0.2.5"), "that client with another spoofed address")
			})
		}
	}
}
