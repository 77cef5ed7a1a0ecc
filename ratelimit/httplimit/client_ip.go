package httplimit

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	"github.com/distkit/distkit/ratelimit/internal/clientip"
)

// ClientIP configures where [KeyByClientIP] finds the address of a client.
type ClientIP struct {
	// Trusted are the addresses of the proxies whose header is read. Anybody else may have
	// invented its content. A proxy on a unix socket has the address 127.0.0.1.
	Trusted []netip.Prefix
	// Header is the header in which the proxies put the address. It is X-Forwarded-For by
	// default, Forwarded (RFC 7239), or a header with a single address such as X-Real-IP or
	// CF-Connecting-IP. The outermost proxy must replace the header that the client sent, and not
	// add to it.
	Header string
	// IPv6Prefix is the number of bits of an IPv6 address that identify a client, 1 to 128. The
	// default is 64.
	IPv6Prefix int
}

// KeyByClientIP counts requests by the client's address, like [KeyByIP], but you choose the
// header and the length of IPv6 prefixes. If a trusted proxy sends a request without the header,
// it counts for the proxy. If the header is malformed, the request has no key.
func KeyByClientIP(c ClientIP) (KeyFunc, error) {
	if err := clientip.Check("httplimit", c.Trusted, c.Header, c.IPv6Prefix); err != nil {
		return nil, err
	}
	return c.key(), nil
}

func (c ClientIP) key() KeyFunc {
	finder := clientip.New(c.Trusted, c.Header, c.IPv6Prefix)
	direct := len(c.Trusted) == 0
	return func(r *http.Request) (string, error) {
		if host, _, _ := strings.Cut(r.RemoteAddr, ":"); direct && !strings.HasPrefix(host, "[") {
			// The usual case. An IPv4 address has only one text form, so the text can be the key.
			if addr, err := netip.ParseAddr(host); err == nil && addr.Is4() {
				return host, nil
			}
		}
		addr, err := peer(r.RemoteAddr)
		if err != nil {
			return "", fmt.Errorf("httplimit: remote address is %q, want an IP address", r.RemoteAddr)
		}
		key, err := finder.Key(addr, func(header string) []string { return r.Header[header] })
		if err != nil {
			return "", fmt.Errorf("httplimit: %w", err)
		}
		return key, nil
	}
}

// peer returns the address that a request came from. For a unix socket, remote is a path, @ or empty.
func peer(remote string) (netip.Addr, error) {
	if remote == "" || remote[0] == '@' || remote[0] == '/' {
		return clientip.Local, nil
	}
	return clientip.Parse(remote)
}
