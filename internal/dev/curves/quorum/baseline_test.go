package quorum

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
)

// baseline is a minimal handwritten coordinator. It calls all three owners and returns after two
// responses.
type baseline struct {
	client   *http.Client
	url      func(node string) string
	fallback string // if set, the node to call in place of the first owner that fails
}

// startBaseline starts replicas and a coordinator that use only net/http.
func (c cluster) startBaseline(t *testing.T, w *curves.World) baseline {
	c.start(t, w, baselineReplica)
	transport := w.Transport(t)
	if c.secure != nil {
		transport.TLSClientConfig = c.secure.client()
		transport.ForceAttemptHTTP2 = true
	}
	return baseline{client: &http.Client{Transport: transport}, url: c.url}
}

func baselineReplica(_ *testing.T, _ string, s store) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if err := s.pool.Do(r.Context(), s.service); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		_, _ = w.Write(value)
	})
}

func (p baseline) read(ctx context.Context, _ int) error {
	return p.twoOfThree(ctx, func(node string) error { return p.call(ctx, http.MethodGet, node, nil) })
}

// write detaches its calls from ctx, so that every replica receives the value even after the caller
// returns.
func (p baseline) write(ctx context.Context, _ int) error {
	return p.twoOfThree(ctx, func(node string) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		return p.call(ctx, http.MethodPut, node, value)
	})
}

func (p baseline) twoOfThree(ctx context.Context, call func(node string) error) error {
	results := make(chan error, len(owners))
	var fallbackUsed atomic.Bool
	for _, node := range owners {
		go func() {
			err := call(node)
			if err != nil && p.fallback != "" && !fallbackUsed.Swap(true) {
				err = call(p.fallback)
			}
			results <- err
		}()
	}

	var failures []error
	for acks := 0; acks < 2; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-results:
			if err == nil {
				acks++
			} else if failures = append(failures, err); len(failures) == 2 {
				return errors.Join(failures...)
			}
		}
	}
	return nil
}

func (p baseline) call(ctx context.Context, method, node string, body []byte) error {
	req, err := http.NewRequestWithContext(ctx, method, p.url(node), bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return err
}
