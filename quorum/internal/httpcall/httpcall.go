// Package httpcall has the rules by which httpquorum and httpgossip limit what one peer can
// cost: a redirect must repeat the request, and no body is read beyond a limit.
//
// It is tested through those packages, in httpquorum/httpquorum_test.go, httpquorum/proof_test.go
// and httpgossip/exchange_test.go.
package httpcall

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
)

const (
	maxRedirects = 10
	maxText      = 4096 // bytes of the body of an error
)

// Do is like client.Do, but follows a redirect only if it keeps the method and the parameters,
// and the client agrees. After a 301, 302 or 303, net/http would send a GET without the body.
func Do(client *http.Client, req *http.Request) (*http.Response, error) {
	strict := *client
	strict.CheckRedirect = func(next *http.Request, via []*http.Request) error {
		same := next.Method == req.Method && next.URL.Query().Encode() == req.URL.Query().Encode()
		switch {
		case !same || len(via) >= maxRedirects:
			return http.ErrUseLastResponse
		case client.CheckRedirect != nil:
			return client.CheckRedirect(next, via)
		}
		return nil
	}
	return strict.Do(req)
}

// ErrTooLarge means that a body is longer than its limit.
var ErrTooLarge = errors.New("value is too large")

// ReadAtMost reads r to its end, because otherwise the connection is not reused. It returns
// ErrTooLarge if r has more than maxBytes.
func ReadAtMost(r io.Reader, maxBytes int64) ([]byte, error) {
	maxBytes = min(maxBytes, math.MaxInt64-1)
	b, err := io.ReadAll(io.LimitReader(r, maxBytes+1))
	if err == nil && int64(len(b)) > maxBytes {
		err = fmt.Errorf("%w: more than %d bytes", ErrTooLarge, maxBytes)
	}
	return b, err
}

// ErrorText reads the beginning of the body of an error.
func ErrorText(r io.Reader) []byte {
	text, _ := io.ReadAll(io.LimitReader(r, maxText)) // the status is enough if this fails
	return text
}
