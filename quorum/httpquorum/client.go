package httpquorum

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/internal/options"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/distkit/distkit/quorum/internal/httpcall"
)

// timeoutHeader carries the milliseconds that are left until the deadline of a call.
const timeoutHeader = "Quorum-Timeout"

// maxIdle limits the idle connections to a host. After a burst, more would take all places of a server that
// limits its connections.
const maxIdle = 256

// Client calls the Handlers of replicas over HTTP. Make one and share it, because it remembers which
// nodes send proofs.
//
// # Connections
//
// A call returns as soon as its context ends. If it is a GET, the request goes on for up to a second,
// because canceling it would close an HTTP/1.1 connection, and a quorum read cancels one call nearly
// every time. At most 128 requests to one node linger like this. A request is repeated if the server
// has closed an idle connection just when it was used. [WithHTTPClient] has the limits of connections.
//
// # Who answered
//
// Proxies redirect, cache and answer on their own, and addresses change hands. So a Handler refuses
// a request that was meant for another node or was changed on the way, and adds a proof to every
// answer. An answer without a valid proof is a failure of that one replica ([ErrForeignAnswer]): it
// is no acknowledgment, no "absent" and no permanent error. A Client follows only redirects that
// keep the method and the parameters.
//
// Handlers of earlier releases send no proof. Until a Client has seen the first proof of a node, it
// also accepts an answer without one, if it has the exact form that those Handlers give it and was
// not redirected to another server. A 400 is permanent only if a second request, with the method
// OPTIONS, shows that a Handler is at the address. But a Client cannot tell one old Handler from
// another, or from a server that answers 204 to everything. When all nodes are upgraded, close this
// gap with [WithRequireIdentity]. After a node is downgraded, its coordinators need a new Client.
type Client struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	config     `yaml:"-"` // yaml.v3 panics at an embedded struct that is not exported
	url        func(node string) string
	identified *sync.Map // its keys are the nodes that have sent a proof
	http       *httpcall.Client
	lingering  *lingering
}

// NewClient returns a client. url returns the address of the [Handler] of a node, such as
// "http://10.0.0.7:8080/replica". It may have a user, a query and a fragment.
func NewClient(url func(node string) string, opts ...Option) (*Client, error) {
	if url == nil {
		return nil, errors.New("httpquorum: url is nil, want a function")
	}
	c := &Client{config: defaults(), url: url, identified: new(sync.Map)}
	const allowed = optClient | optTimeout | optMaxValue | optRequireIdentity
	if err := options.Apply("httpquorum", "NewClient", &c.config, &c.given, optionNames, allowed, opts); err != nil {
		return nil, err
	}
	c.http = httpcall.NewClient(c.client, maxIdle)
	c.lingering = &lingering{requests: make(map[*detached]bool), counts: make(map[string]int)}
	return c, nil
}

// CloseIdleConnections ends the requests that linger, and closes the connections that the Client's
// transport keeps for later calls. It interrupts no call, and the Client remains usable. Call it
// after Close of the coordinator, if a test checks for leaked goroutines.
func (c *Client) CloseIdleConnections() {
	if c.http != nil {
		c.lingering.cancelAll()
		c.http.CloseIdleConnections()
	}
}

// Read returns the operation with which quorum.Read reads a key. merge returns the newer of
// two values. A key that does not exist has the value nil, which differs from an empty one,
// and loses to every value without a call of merge. The operation has all that
// quorum.WithRepair needs.
func (c *Client) Read(key string, merge func(a, b []byte) []byte) quorum.Op[[]byte] {
	op := quorum.Op[[]byte]{
		Call: func(ctx context.Context, t quorum.Target) ([]byte, error) { return c.Get(ctx, t, key) },
		Same: func(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) },
		Repair: func(ctx context.Context, t quorum.Target, v []byte) error {
			if v == nil { // a PUT would create the key
				return nil
			}
			return c.Put(ctx, t, key, v)
		},
	}
	if merge != nil {
		op.Merge = func(a, b []byte) []byte {
			if a == nil {
				return b
			}
			if b == nil {
				return a
			}
			return merge(a, b)
		}
	}
	return op
}

// Write returns the operation with which quorum.Write writes a key.
func (c *Client) Write(key string, value []byte) quorum.WriteOp {
	return quorum.WriteOp{Call: func(ctx context.Context, t quorum.Target) error { return c.Put(ctx, t, key, value) }}
}

// Get returns the value of a key that t.Node has for t.Owner. It returns nil if there is
// none, and quorum.ErrNoHint if t.Node is a fallback for t.Owner and has no hint.
func (c *Client) Get(ctx context.Context, t quorum.Target, key string) ([]byte, error) {
	value, err := c.call(ctx, http.MethodGet, t, key, nil)
	if err == nil && value == nil && t.Node != t.Owner {
		err = quorum.ErrNoHint
	}
	return value, err
}

// Put stores a value on t.Node: as its own data if it is t.Owner, and otherwise as a hint
// for t.Owner.
func (c *Client) Put(ctx context.Context, t quorum.Target, key string, value []byte) error {
	_, err := c.call(ctx, http.MethodPut, t, key, value)
	return err
}

// call makes one attempt and records it in the trace of ctx.
func (c *Client) call(ctx context.Context, method string, t quorum.Target, key string, body []byte) (value []byte, err error) {
	start := time.Now()
	status := 0
	defer func() {
		noteAttempt(ctx, Attempt{Method: method, Target: t, Start: start, Took: time.Since(start), Status: status, Err: err})
	}()

	id := call{node: t.Node, method: method, owner: t.Owner, key: key, nonce: strconv.FormatUint(rand.Uint64(), 16)}
	a, err := c.send(ctx, id, body)
	if a.resp != nil {
		status = a.resp.StatusCode
	}
	if err != nil {
		return nil, err
	}

	foreign := c.verify(ctx, id, a)
	switch {
	case status != http.StatusOK && status != http.StatusNoContent:
		return nil, errorOf(t.Node, status, a.body, foreign)
	case foreign != nil:
		return nil, foreign
	}
	return a.body, nil
}

// answer is a response whose body has been read and closed.
type answer struct {
	sent *url.URL // the address of the request, before any redirect
	resp *http.Response
	body []byte // the value, or the text of an error; nil for the status 204
}

// send sends the request of a call, and returns the answer.
func (c *Client) send(ctx context.Context, id call, body []byte) (answer, error) {
	if ctx.Err() != nil {
		return answer{}, &endedError{id.node, context.Cause(ctx)}
	}
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(c.timeout)
	}
	address := c.url(id.node)
	if id.method == http.MethodGet && ctx.Done() != nil {
		return c.fetchDetached(ctx, deadline, id, address)
	}
	if !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	return c.fetch(ctx, deadline, id, address, body)
}

// newRequest returns the request of a call. Its parameters precede those that the address has itself,
// because a Handler reads the first of each name.
func newRequest(ctx context.Context, deadline time.Time, id call, address string, body []byte) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, id.method, address, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("httpquorum: address of %s: %w", id.node, err)
	}
	query := "check=" + id.check(body) + "&key=" + url.QueryEscape(id.key) + "&nonce=" + id.nonce + "&owner=" + url.QueryEscape(id.owner)
	if own := req.URL.RawQuery; own != "" {
		query += "&" + strings.ReplaceAll(own, " ", "%20")
	}
	req.URL.RawQuery = query

	// The time is rounded up. Otherwise the replica might give up just before the coordinator, which
	// would then call the next one.
	left := (time.Until(deadline) - 1).Milliseconds() + 1
	req.Header.Set(timeoutHeader, strconv.FormatInt(max(1, left), 10))
	req.Header.Set("Cache-Control", "no-cache")
	return req, nil
}

// fetch sends a request and reads its answer. The replica is told the deadline.
func (c *Client) fetch(ctx context.Context, deadline time.Time, id call, address string, body []byte) (answer, error) {
	req, err := newRequest(ctx, deadline, id, address, body)
	if err != nil {
		return answer{}, err
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return answer{}, fmt.Errorf("httpquorum: %w", err)
	}
	defer resp.Body.Close()

	a := answer{sent: req.URL, resp: resp}
	switch resp.StatusCode {
	case http.StatusNoContent:
	case http.StatusOK:
		a.body, err = httpcall.ReadAtMost(resp.Body, c.maxValue)
		if err != nil {
			return a, fmt.Errorf("httpquorum: value of %q on %s: %w", id.key, id.node, err)
		}
	default:
		a.body = httpcall.ErrorText(resp.Body)
	}
	return a, nil
}

// StatusError is an answer with an error status, from a replica or from something in front
// of it.
type StatusError struct {
	Node string
	Code int    // the HTTP status
	Text string // the error message, in one line

	is error // what Unwrap returns
}

// Error returns the node, the status and the text.
func (e *StatusError) Error() string {
	return fmt.Sprintf("httpquorum: %s answers %d: %s", e.Node, e.Code, e.Text)
}

// Unwrap returns the error of the replica, if the status identifies it, and
// [ErrForeignAnswer] if the answer is not known to be the replica's.
func (e *StatusError) Unwrap() error { return e.is }

// errorOf returns the error for a status, as the package comment describes. foreign is nil
// if the answer is known to come from the replica.
func errorOf(node string, status int, body []byte, foreign error) error {
	e := &StatusError{Node: node, Code: status, Text: strings.Join(strings.Fields(string(body)), " ")}
	switch status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge:
		if foreign == nil {
			return quorum.Permanent(e)
		}
	case http.StatusGatewayTimeout:
		e.is = context.DeadlineExceeded
	case http.StatusInsufficientStorage:
		e.is = hints.ErrFull
	}
	if foreign != nil {
		e.is = errors.Join(e.is, foreign)
	}
	return e
}
