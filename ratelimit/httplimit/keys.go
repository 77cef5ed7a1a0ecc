package httplimit

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// KeyFunc returns the key under which a request is counted. If it returns an error, the
// answer is 400 or the status of WithKeyStatus, even with WithFailOpen, and contains the
// text of the error.
type KeyFunc func(*http.Request) (string, error)

// KeyByIP counts requests by the client's address. An IPv4 address counts alone. An IPv6 address
// counts with all others of its /64, because one client has all of them.
//
// If a trusted proxy sent the request, the key is the rightmost address in X-Forwarded-For that
// does not belong to a trusted proxy. The client may have invented everything to the left of it.
//
// A client on a unix socket has no address and counts as 127.0.0.1. If it is a proxy, trust
// 127.0.0.1/32. That also holds for the element "unix:", which nginx writes for such a client.
//
// [KeyByClientIP] also reads other headers.
func KeyByIP(trusted ...netip.Prefix) KeyFunc { return ClientIP{Trusted: trusted}.key() }

// KeyByHeader counts requests by the value of a header, such as an API key. A request without the
// header, or with several, is answered with 400 or the status of WithKeyStatus. Check the value
// before: a client that may choose any value gets a new bucket with each one.
//
// The preflight requests of browsers lack the header, so put the handler for CORS before the middleware.
func KeyByHeader(name string) KeyFunc {
	name = http.CanonicalHeaderKey(strings.TrimSpace(name)) // configuration files often have blanks
	return func(r *http.Request) (string, error) {
		values := r.Header[name]
		if len(values) != 1 || values[0] == "" {
			return "", fmt.Errorf("httplimit: header %s has %d values, want one that is not empty", name, len(values))
		}
		return values[0], nil
	}
}

// KeyByCookie counts requests by the value of a cookie, in the same way as KeyByHeader.
func KeyByCookie(name string) KeyFunc {
	name = strings.TrimSpace(name)
	return func(r *http.Request) (string, error) {
		cookies := r.CookiesNamed(name)
		if len(cookies) != 1 || cookies[0].Value == "" {
			return "", fmt.Errorf("httplimit: cookie %s has %d values, want one that is not empty", name, len(cookies))
		}
		return cookies[0].Value, nil
	}
}

// Join counts requests by several keys together, such as an address and an account. Different
// lists of keys never give the same joined key, because it contains their lengths.
func Join(keys ...KeyFunc) KeyFunc {
	keys = slices.Clone(keys)
	return func(r *http.Request) (string, error) {
		var b []byte
		for i, key := range keys {
			if key == nil {
				return "", fmt.Errorf("httplimit: function %d of Join is nil, want one that returns a key", i+1)
			}
			k, err := key(r)
			if err != nil {
				return "", err
			}
			b = strconv.AppendInt(b, int64(len(k)), 10)
			b = append(append(b, ':'), k...)
		}
		return string(b), nil
	}
}
