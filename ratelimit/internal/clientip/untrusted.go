package clientip

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/distkit/distkit/internal/errlog"
)

// forwardingHeaders lists the headers in which proxies pass a client's address, each with a value that no client has.
var forwardingHeaders = [...][2]string{
	{"X-Forwarded-For", "192.0.2.0"},
	{"Forwarded", "for=192.0.2.0"},
	{"X-Real-Ip", "192.0.2.0"},
	{"Cf-Connecting-Ip", "192.0.2.0"},
	{"True-Client-Ip", "192.0.2.0"},
}

// A ProxyCheck logs, once, that a limiter gives one key to all the clients behind a proxy.
type ProxyCheck struct{ logged atomic.Bool }

// Rejected examines a rejected request, so that allowed requests pay nothing. values reads its headers.
//
// A key function is opaque, and may wrap the one that keyFunc names. So if the key holds the peer's address, Rejected
// tests whether it ignores the proxy: keyWith must return the key of the request with some headers replaced.
func (c *ProxyCheck) Rejected(pkg, keyFunc string, peer netip.Addr, key string, values func(header string) []string, keyWith func(headers map[string][]string) (string, error)) {
	if peer = normalize(peer); !peer.IsPrivate() && !peer.IsLoopback() || c.logged.Load() {
		return
	}
	var buffer [MaxKey]byte
	text := peer.AppendTo(buffer[:0])
	if peer.Is6() { // the key is a prefix of any length, such as "fd00:1::" or "::"
		text = text[:max(2, bytes.IndexByte(text, ':'))]
	}
	sent := func(h [2]string) bool { return len(values(h[0])) > 0 }
	if !strings.Contains(key, string(text)) || !slices.ContainsFunc(forwardingHeaders[:], sent) {
		return
	}
	changed := map[string][]string{}
	for _, h := range forwardingHeaders {
		if sent(h) {
			changed[h[0]] = []string{h[1]}
		}
	}
	if other, err := keyWith(changed); err == nil && other == key && !c.logged.Swap(true) {
		errlog.Print(fmt.Sprint(pkg, ": peer ", peer), "all clients behind a proxy share one limit", errlog.Text("the key ignores this peer's forwarding header; "+
			"if it is your proxy, pass its subnet to "+keyFunc+", or use KeyByClientIP for a header other than X-Forwarded-For"))
	}
}
