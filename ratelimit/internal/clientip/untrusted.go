package clientip

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/distkit/distkit/internal/errlog"
)

// A ProxyCheck logs, once, that a limiter gives one key to all the clients behind a proxy.
type ProxyCheck struct{ logged atomic.Bool }

// Rejected examines a rejected request, so that allowed requests pay nothing. It logs if the key is a private peer's own,
// although a forwarding header, which values reads, names a client with another key. keyFunc is the function to configure.
func (c *ProxyCheck) Rejected(pkg, keyFunc string, peer netip.Addr, key string, values func(header string) []string) {
	if peer = normalize(peer); !isInternal(peer) || c.logged.Load() {
		return
	}
	keys := Finder{bits: 64}
	own := string(keys.AppendKey(make([]byte, 0, MaxKey), peer))
	if !strings.HasSuffix(":"+key, ":"+own) && !strings.Contains(key, strconv.Itoa(len(own))+":"+own) { // as in "ip:"+own, or a part of Join
		return
	}
	// Take the leftmost address, which middleware may have copied to the peer's.
	trusted := []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}
	for _, header := range forwardingHeaders {
		forwarded := values(header)
		if len(forwarded) == 0 {
			continue
		}
		client, _ := resolveClient(peer, header, forwarded, trusted)
		if client != peer && string(keys.AppendKey(nil, client)) != own && !c.logged.Swap(true) {
			errlog.Print(fmt.Sprint(pkg, ": peer ", peer), "all clients behind a proxy share one limit", errlog.Text("the key ignores this peer's forwarding header; "+
				"if it is your proxy, pass its subnet to "+keyFunc+", or use KeyByClientIP for a header other than X-Forwarded-For"))
		}
	}
}

// MayLog reports whether Rejected could log an HTTP request. It rules out a correct setup's rejections, which a flood
// mostly consists of, without parsing remoteAddr.
func MayLog(remoteAddr, key string, header map[string][]string) bool {
	for _, name := range forwardingHeaders {
		if len(header[name]) > 0 {
			host, _, _ := strings.Cut(remoteAddr, ":")
			isIPv4 := strings.Contains(host, ".") && '0' <= host[0] && host[0] <= '9'
			return !isIPv4 || strings.Contains(key, host) // an IPv4 address is its own key
		}
	}
	return false
}

var forwardingHeaders = []string{"X-Forwarded-For", "Forwarded", "X-Real-Ip", "Cf-Connecting-Ip", "True-Client-Ip"}

// sharedSpace is the range that cloud networks use as well as the private ones (RFC 6598).
var sharedSpace = netip.PrefixFrom(netip.AddrFrom4([4]byte{100, 64}), 10)

func isInternal(a netip.Addr) bool {
	return a.IsPrivate() || a.IsLoopback() || a.IsLinkLocalUnicast() || sharedSpace.Contains(a)
}
