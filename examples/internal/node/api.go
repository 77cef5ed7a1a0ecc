package node

// This file implements the public API for keys and the ring.

import (
	"bytes"
	"errors"
	"fmt"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"slices"
	"strconv"
	"strings"

	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/vclock"
)

const keyPath = "/v1/kv/"

func keyOf(r *http.Request) string { return strings.TrimPrefix(r.URL.Path, keyPath) }

// serveKey serves /v1/kv/KEY.
func (n *Node) serveKey(r *request) (body []byte, err error) {
	r.respHeader.Set(wire.HeaderRing, wire.FingerprintName(n.members.Ring()))
	sem := n.slots.forRequest(r)
	if err := sem.acquire(r.Context()); err != nil {
		return nil, err
	}
	defer sem.release()

	key := keyOf(r.Request)
	c, err := n.coordinator(r.Request)
	if err != nil {
		return nil, err
	}
	seen, wrongKey, err := requestContext(r.Request, key)
	if err != nil {
		return nil, err
	}

	switch {
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		body, err = n.serveGet(r, c, key, seen)
		if errors.As(err, new(*quorum.Error)) && c.Strict() && !n.isMember(n.name) {
			body, err = n.forwardRead(r, key, err)
		}
	case r.Method == http.MethodPut:
		r.status = http.StatusNoContent
		err = n.servePut(r, c, key, seen)
	case r.Method != http.MethodDelete:
		r.respHeader.Set("Allow", "DELETE, GET, HEAD, PUT")
		return nil, fmt.Errorf("method is %s, %w", r.Method, errMethod)
	case wrongKey: // the client has not seen the values that it would delete
		return nil, badRequest{fmt.Errorf("%s belongs to another key, want the context of %.100q, or none to delete what is there", wire.HeaderContext, key)}
	default:
		r.status = http.StatusNoContent
		err = n.remove(r.Context(), c, key, seen)
	}
	if errors.Is(err, errNotOwner) {
		body, err = n.forward(r, key)
	}

	// Forwarded requests are counted by the forwarding node.
	if (err == nil || errors.Is(err, errNotFound)) && !r.forwarded() {
		n.usage.add(key, clientOf(r.Request))
	}
	return body, err
}

var errMethod = errors.New("want GET, PUT or DELETE")

// coordinator returns the quorum coordinator for a request. The r and w query parameters override
// the quorum sizes, and strict overrides whether only responses from owners count.
func (n *Node) coordinator(r *http.Request) (*quorum.Coordinator, error) {
	if r.URL.RawQuery == "" {
		return n.quorum, nil
	}
	q := r.URL.Query()
	level := func(name string, def int) (int, error) {
		if !q.Has(name) {
			return def, nil
		}
		k, err := strconv.Atoi(q.Get(name))
		if err != nil || k < 1 || k > n.N {
			return 0, badRequest{fmt.Errorf("%s is %.100q, want 1 to %d", name, q.Get(name), n.N)}
		}
		return k, nil
	}
	reads, err := level("r", n.R)
	if err != nil {
		return nil, err
	}
	writes, err := level("w", n.W)
	if err != nil {
		return nil, err
	}

	opts := []quorum.Option{quorum.WithReadLevel(quorum.Count(reads)), quorum.WithWriteLevel(quorum.Count(writes))}
	strict := q.Get("strict")
	if strict != "" && strict != "0" && strict != "1" {
		return nil, badRequest{fmt.Errorf("strict is %.100q, want 0 or 1", strict)}
	}
	switch {
	case strict == "0" && n.Strict:
		opts = append(opts, quorum.WithPrimaries(0, 1))
	case strict == "1" || n.Strict:
		opts = append(opts, quorum.WithPrimaries(reads, writes))
	}
	return n.quorum.With(opts...)
}

// serveGet responds with the key's value, or with a multipart body if the key has siblings.
func (n *Node) serveGet(r *request, c *quorum.Coordinator, key string, seen vclock.Clock) ([]byte, error) {
	v, seen, err := n.readAfter(r.Context(), c, key, seen)
	if err == nil {
		err = setContext(r.respHeader, key, seen)
	}
	if err != nil {
		return nil, err
	}
	switch v.Len() {
	case 0:
		return nil, fmt.Errorf("%w: %.100q", errNotFound, key)
	case 1:
		r.respHeader.Set("Content-Type", "application/octet-stream")
		r.respHeader.Set("X-Content-Type-Options", "nosniff")
		return slices.Collect(v.Values())[0], nil
	}

	var body bytes.Buffer // writes to a Buffer cannot fail
	parts := multipart.NewWriter(&body)
	for dot, value := range v.All() {
		header := textproto.MIMEHeader{"Content-Type": {"application/octet-stream"}, wire.HeaderVersion: {wire.VersionName(dot)}}
		must(parts.CreatePart(header)).Write(value)
	}
	r.respHeader.Set("Content-Type", "multipart/mixed; boundary="+parts.Boundary())
	err = parts.Close()
	return body.Bytes(), err
}

func (n *Node) servePut(r *request, c *quorum.Coordinator, key string, seen vclock.Clock) error {
	v, dot, err := n.write(r.Context(), c, key, seen, r.body)
	if err != nil {
		return err
	}
	r.respHeader.Set(wire.HeaderVersion, wire.VersionName(dot))
	// Omit the context if there are siblings, because it would cover values that the client has not
	// seen.
	if v.Len() == 1 {
		return setContext(r.respHeader, key, v.Context())
	}
	return nil
}

// serveRing responds with the ring as JSON, or in binary if the client accepts wire.RingType.
func (n *Node) serveRing(req *request) ([]byte, error) {
	r := n.members.Ring()
	if req.Header.Get("Accept") == wire.RingType {
		req.respHeader.Set("Content-Type", wire.RingType)
		return r.MarshalBinary()
	}
	type member struct {
		Node  string  `json:"node"`
		Zone  string  `json:"zone"`
		Share float64 `json:"share"`
		State string  `json:"state"`
	}
	out := struct {
		Fingerprint string   `json:"fingerprint"`
		Nodes       []member `json:"nodes"`
	}{Fingerprint: wire.FingerprintName(r)}
	for i := range r.Len() {
		node := r.Node(i)
		out.Nodes = append(out.Nodes, member{node.ID, node.Zone, r.Share(node.ID, 1), n.members.State(node.ID)})
	}
	return req.json(out)
}
