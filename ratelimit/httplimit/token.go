package httplimit

import (
	"cmp"
	"context"
)

// WithToken sets the header "Authorization: Bearer" on requests to origin, such as
// "https://api.example.com", replacing any value that they have. It works with [NewTransport] and
// [NewBatchClient]. For several APIs, pass it once per origin.
//
// The token is sent only if a request's scheme, host and port all match origin. A redirect within the origin
// gets it, and a redirect to any other, including a subdomain, is followed without it.
//
// token is called before each attempt, so that a retry never carries a token that expired during the
// delay. It must cache its tokens, honor ctx or time out, and be safe for concurrent use. White space
// around a token is ignored, and an empty token is an error.
//
// If token fails, the request is not sent. NewTransport returns the error. A batch client waits and
// retries, even for a POST, as it does when it cannot connect, so log errors in token. It gives token its
// own Timeout, so that a slow refresh does not shorten the attempt.
func WithToken(origin string, token func(ctx context.Context) (string, error)) TransportOption {
	return func(t *transport) { t.err = cmp.Or(t.err, t.tokens.Add(origin, token)) }
}
