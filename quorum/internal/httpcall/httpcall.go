// Package httpcall has the rules by which httpquorum and httpgossip limit what one peer can
// cost: connections are bounded, a redirect must repeat the request, and no body is read beyond a
// limit.
//
// It is tested through those packages, in httpquorum/connections_test.go, httpquorum/idle_test.go,
// httpquorum/httpquorum_test.go, httpquorum/proof_test.go and httpgossip/exchange_test.go.
package httpcall

import (
	"errors"
	"fmt"
	"io"
	"math"
)

// maxText is the number of bytes that are read from the body of an error.
const maxText = 4096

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
