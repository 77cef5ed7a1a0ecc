package wire

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"syscall"
)

// Peers sends requests to nodes by name.
type Peers interface {
	// Do sends req, whose URL has no host, to the named node. If the request was never sent, the
	// error wraps ErrUnsent.
	Do(node string, req *http.Request) (*http.Response, error)
}

// ErrUnsent is wrapped by errors for requests that were never sent.
var ErrUnsent = errors.New("the request was not sent")

// Unsent reports whether err guarantees that the request never reached the node.
func Unsent(err error) bool {
	const wsaeconnrefused = syscall.Errno(10061) // Windows never returns syscall.ECONNREFUSED
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, wsaeconnrefused) || errors.Is(err, ErrUnsent)
}

// Send sends a request to a node and returns the response body and headers. Any status other than
// 200 results in a [StatusError].
func Send(ctx context.Context, p Peers, node, method, path string, header http.Header, body []byte) ([]byte, http.Header, error) {
	req, err := http.NewRequestWithContext(ctx, method, path, bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	maps.Copy(req.Header, header)
	resp, err := p.Do(node, req)
	if err != nil {
		return nil, nil, err
	}
	data, err := ReadBody(resp)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = ErrorOf(node, resp, data)
	}
	return data, resp.Header, err
}

// Post sends a POST request without headers, and returns the response body.
func Post(ctx context.Context, p Peers, node, path string, body []byte) ([]byte, error) {
	data, _, err := Send(ctx, p, node, http.MethodPost, path, nil, body)
	return data, err
}

// StateOf fetches a node's state from /v1/state.
func StateOf(ctx context.Context, p Peers, node string) (s State, err error) {
	body, _, err := Send(ctx, p, node, http.MethodGet, "/v1/state", nil, nil)
	if err == nil {
		err = json.Unmarshal(body, &s)
	}
	return s, err
}

// StatusError is an error response from a node.
type StatusError struct {
	Node      string
	Code      int    // the HTTP status
	Text      string // one-line error message
	Untouched bool   // the write was not sent to any replica
}

// ErrorOf converts a node's error response to a StatusError.
func ErrorOf(node string, resp *http.Response, body []byte) StatusError {
	return StatusError{
		Node:      node,
		Code:      resp.StatusCode,
		Text:      strings.TrimSpace(string(body)),
		Untouched: resp.Header.Get(HeaderUntouched) == "1",
	}
}

// Error formats the node name, status and message.
func (e StatusError) Error() string {
	return fmt.Sprintf("%s returned %d %s: %s", e.Node, e.Code, http.StatusText(e.Code), e.Text)
}

// Status returns the HTTP status if err wraps a [StatusError], and 0 otherwise.
func Status(err error) int {
	var statusErr StatusError
	if !errors.As(err, &statusErr) {
		return 0
	}
	return statusErr.Code
}

// ReadBody reads and closes the response body, so that the connection can be reused. It returns an
// error if the body is longer than [MaxMessage].
func ReadBody(resp *http.Response) ([]byte, error) {
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, MaxMessage+1))
	if err == nil && len(b) > MaxMessage {
		err = fmt.Errorf("response is longer than %d bytes", MaxMessage)
	}
	return b, err
}
