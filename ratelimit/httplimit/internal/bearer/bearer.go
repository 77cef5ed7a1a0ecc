// Package bearer implements httplimit.WithToken for both HTTP clients.
//
// The tests are in package httplimit's token_test.go.
package bearer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Sources holds the token function for each origin. The zero value has none.
type Sources struct {
	byOrigin map[origin]func(context.Context) (string, error)
}

// origin is a web origin (RFC 6454) with a lowercase host and an explicit port.
type origin struct{ scheme, host, port string }

var defaultPorts = map[string]string{"http": "80", "https": "443"}

func originOf(u *url.URL) origin {
	// strings.ToLower would also map U+0130 to "i", although IDNA treats it as another host.
	lowerASCII := func(c rune) rune {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		return c
	}
	o := origin{u.Scheme, strings.Map(lowerASCII, u.Hostname()), u.Port()}
	if o.port == "" {
		o.port = defaultPorts[o.scheme]
	}
	return o
}

// Add sets the token function for an origin, such as "https://api.example.com".
func (s *Sources) Add(rawOrigin string, token func(context.Context) (string, error)) error {
	const want = `want only a scheme, host and optional port, such as "https://api.example.com"`
	if strings.ContainsAny(rawOrigin, "@?") { // omit the value, which may hold a credential
		return errors.New("httplimit: origin passed to WithToken has user information or a query, " + want)
	}
	u, err := url.Parse(strings.TrimSpace(rawOrigin))
	if err != nil || defaultPorts[u.Scheme] == "" || u.Hostname() == "" || strings.Contains(u.Host, "*") ||
		u.Path != "" && u.Path != "/" || u.Fragment != "" {
		return fmt.Errorf("httplimit: origin passed to WithToken is %q, %s", rawOrigin, want)
	}
	if token == nil {
		return errors.New("httplimit: function passed to WithToken must not be nil")
	}
	if s.byOrigin == nil {
		s.byOrigin = map[origin]func(context.Context) (string, error){}
	}
	s.byOrigin[originOf(u)] = token
	return nil
}

// Authorize returns a copy of r with its origin's token, or r itself if that origin has none. The token
// stays off r, whose headers http.Client copies to redirects. A positive timeout bounds the token
// function's context.
func (s *Sources) Authorize(r *http.Request, timeout time.Duration) (*http.Request, error) {
	if s.byOrigin == nil {
		return r, nil
	}
	source := s.byOrigin[originOf(r.URL)]
	if source == nil {
		return r, nil
	}
	ctx := r.Context()
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	token, err := source(ctx)
	if err != nil {
		return nil, fmt.Errorf("httplimit: getting an access token: %w", err)
	}
	if token = strings.TrimSpace(token); token == "" {
		return nil, errors.New("httplimit: function passed to WithToken returned an empty token")
	}
	authorized := r.Clone(r.Context())
	authorized.Trailer = r.Trailer // the caller fills it in while the body is being read
	if authorized.Header == nil {
		authorized.Header = http.Header{}
	}
	authorized.Header.Set("Authorization", "Bearer "+token)
	return authorized, nil
}
