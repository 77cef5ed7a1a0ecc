package httpquorum_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit/logtest"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/stretchr/testify/require"
)

// private is the key, the value and the credential in these tests, none of which the log may hold.
const private = "private"

func privateClient(t *testing.T, h http.Handler, opts ...httpquorum.Option) *httpquorum.Client {
	url := func(node string) string { return "http://private:private@" + node + "/private?token=private" }
	return newClient(t, url, append(opts, httpquorum.WithHTTPClient(inMemory(h)))...)
}

// quotingPage is a proxy's error page that quotes the request and tries to add a line to the log.
func quotingPage(status int, node string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Quorum-Node", node)
		w.WriteHeader(status)
		value, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s %s\nforged line", r.URL.User, r.URL.Query().Get("key"), value)
	}
}

func TestLogOfFailingStore(t *testing.T) {
	fail := func(err error) func(context.Context) ([]byte, error) {
		return func(context.Context) ([]byte, error) { return nil, err }
	}
	for name, c := range map[string]struct {
		store func(context.Context) ([]byte, error)
		hints hints.Store
		owner string
		want  string
	}{
		"error":       {fail(errors.New("duplicate key " + private)), nil, "b", "text withheld"},
		"wrapped":     {fail(fmt.Errorf("reading %s: %w", private, io.ErrUnexpectedEOF)), nil, "b", "unexpected EOF"},
		"own timeout": {fail(&net.OpError{Op: "read", Net: "tcp", Err: os.ErrDeadlineExceeded}), nil, "b", "read tcp: i/o timeout"},
		"full":        {nil, hints.NewMemory(1), "a", "hints: store is full"},
		"no hints":    {nil, nil, "a\nforged\x1b[2K", `b keeps no hints, and was called as a fallback for "a\nforged\x1b[2K"`},

		"invalid write":           {fail(quorum.Permanent(errors.New(private))), nil, "b", ""},
		"another caller canceled": {fail(context.Canceled), nil, "b", ""},
		"hung until the deadline": {func(ctx context.Context) ([]byte, error) {
			deadline, _ := ctx.Deadline()
			time.Sleep(time.Until(deadline)) // like a socket's deadline, this can come before ctx is done
			return nil, os.ErrDeadlineExceeded
		}, nil, "b", "the store did not respond within 1s"},
	} {
		t.Run(name, func(t *testing.T) {
			logged := logtest.Capture(t)
			synctest.Test(t, func(t *testing.T) {
				h, err := httpquorum.NewHandler("b", funcStore{c.store}, c.hints, unauthenticated)
				require.NoError(t, err)
				require.Error(t, privateClient(t, h).Put(t.Context(), at("b", c.owner), private, []byte(private)))
			})
			if c.want != "" {
				c.want = `httpquorum: node b: the store failed: ` + c.want + "\n"
			}
			require.Equal(t, c.want, logged.Brief())
		})
	}
}

// A call that ends with its caller is the store's failure only if it has run for longer than a healthy store's do.
func TestLogOfImpatientCaller(t *testing.T) {
	const hung = "httpquorum: node b: the store failed: the store did not respond within 1s\n"
	for patience, want := range map[time.Duration]string{900 * time.Millisecond: "", 1100 * time.Millisecond: hung} {
		for _, hasDeadline := range []bool{false, true} {
			t.Run(fmt.Sprint(patience, " ", hasDeadline), func(t *testing.T) {
				logged := logtest.Capture(t)
				synctest.Test(t, func(t *testing.T) {
					h, err := httpquorum.NewHandler("b", funcStore{func(ctx context.Context) ([]byte, error) {
						<-ctx.Done()
						return nil, errors.New("the driver's own error for a canceled query")
					}}, nil, unauthenticated)
					require.NoError(t, err)
					ctx, cancel := context.WithTimeout(t.Context(), map[bool]time.Duration{true: patience, false: time.Hour}[hasDeadline])
					time.AfterFunc(patience, cancel)
					require.Error(t, privateClient(t, h).Put(ctx, at("b", "b"), private, nil))
					synctest.Wait()
				})
				require.Equal(t, want, logged.Brief())
			})
		}
	}
}

func TestLogOfHungStoreWithShortTimeout(t *testing.T) {
	logged := logtest.Capture(t)
	synctest.Test(t, func(t *testing.T) {
		h, err := httpquorum.NewHandler("b", funcStore{func(ctx context.Context) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}, nil, unauthenticated, httpquorum.WithTimeout(500*time.Millisecond))
		require.NoError(t, err)
		require.Error(t, privateClient(t, h).Put(t.Context(), at("b", "b"), private, nil))
	})
	require.Equal(t, "httpquorum: node b: the store failed: the store did not respond within 250ms\n", logged.Brief())
}

func TestLogOfPanickingStore(t *testing.T) {
	logged := logtest.Capture(t)
	synctest.Test(t, func(t *testing.T) {
		h, err := httpquorum.NewHandler("b", funcStore{func(context.Context) ([]byte, error) { panic("oops\nforged") }}, nil, unauthenticated)
		require.NoError(t, err)
		require.Error(t, privateClient(t, h).Put(t.Context(), at("b", "b"), private, []byte(private)))
	})
	require.Regexp(t, `^httpquorum: node b: a request panicked: oops\n(\t.*\n)+$`, logged.Brief())
	require.Contains(t, logged.Brief(), "funcStore.Put")
}

func TestLogOfWrongSecret(t *testing.T) {
	const (
		foreign  = "status 403: httpquorum: foreign answer: response has no Quorum-Proof header"
		unsigned = ": httpquorum: foreign answer: message is not signed with this cluster's secret: "
	)
	withSecret := httpquorum.WithSecret(secret)
	for name, c := range map[string]struct {
		replica http.Handler
		client  httpquorum.Option
		want    string
	}{
		"another secret": {
			newReplicaWith(t, "b", httpquorum.WithSecret(oldSecret)), withSecret,
			"status 403" + unsigned + "the nodes pass different secrets to WithSecret, or a proxy changed it",
		},
		"replica has none":            {newReplica(t, "b"), withSecret, "status 204" + unsigned + "it has no Distkit-Signature header; pass WithSecret on every node"},
		"client has none":             {newReplicaWith(t, "b", withSecret), httpquorum.WithTimeout(time.Second), "status 403"},
		"403 page":                    {quotingPage(403, ""), withSecret, foreign},
		"403 page with node's header": {quotingPage(403, "b"), withSecret, foreign},

		// A restart can cause these.
		"404 page":     {quotingPage(404, ""), withSecret, ""},
		"502 page":     {quotingPage(502, ""), withSecret, ""},
		"another node": {newReplicaWith(t, "c", httpquorum.WithSecret(oldSecret)), withSecret, ""},
	} {
		t.Run(name, func(t *testing.T) {
			logged := logtest.Capture(t)
			synctest.Test(t, func(t *testing.T) {
				require.Error(t, privateClient(t, c.replica, c.client).Put(t.Context(), at("b", "b"), private, []byte(private)))
			})
			if c.want != "" {
				c.want = `httpquorum: node b: cannot authenticate; check WithSecret and any proxy: ` + c.want + "\n"
			}
			require.Equal(t, c.want, logged.Brief())
		})
	}
}

func TestLogOfOverdueHints(t *testing.T) {
	logged := logtest.Capture(t)
	synctest.Test(t, func(t *testing.T) {
		m := hints.NewMemory(1 << 20)
		require.NoError(t, m.Put(hints.Hint{Owner: "b", Key: private, Value: []byte(private)}))
		handOff(t, quotingPage(404, ""), m, 299500*time.Millisecond)
		require.Empty(t, logged.Brief())
		handOff(t, quotingPage(404, ""), m, 5*time.Second)
	})
	require.Equal(t, `httpquorum: node b: a node keeps missing writes: status 404: httpquorum: foreign answer: response has no Quorum-Proof header`+"\n", logged.Brief())
}

// Each replica in turn is down for a minute, while the coordinator writes, reads, stores hints and delivers them.
func TestLogOfRollingRestart(t *testing.T) {
	logged := logtest.Capture(t)
	synctest.Test(t, func(t *testing.T) {
		replicas := map[string]*replica{}
		for _, node := range abc {
			replicas[node] = newReplicaWith(t, node, httpquorum.WithSecret(secret))
		}
		var down atomic.Value
		down.Store("")
		client := privateClient(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Host == down.Load() {
				w.WriteHeader(http.StatusBadGateway)
			} else {
				replicas[r.Host].ServeHTTP(w, r)
			}
		}), httpquorum.WithSecret(secret))
		c, err := quorum.New(3, 2, 2)
		require.NoError(t, err)
		stored := hints.NewMemory(1 << 20)
		ctx, cancel := context.WithCancel(t.Context())
		handedOff := make(chan error)
		go func() { handedOff <- httpquorum.HandOff(ctx, client, stored, time.Second) }()

		for node := range strings.SplitSeq("a,,b,,c,,a,,b", ",") {
			down.Store(node)
			for range 6 {
				op := client.Write("key", []byte("1"))
				op.Missed = func(owner string, _ error) { _ = stored.Put(hints.Hint{Owner: owner, Key: "key", Value: []byte("1")}) }
				_, err := quorum.Write(ctx, c, abc, op)
				require.NoError(t, err)
				_, err = quorum.Read(ctx, c, abc, client.Read("key", newer))
				require.NoError(t, err)
				time.Sleep(10 * time.Second)
			}
		}
		require.EqualValues(t, 4*6, stored.Stats().Delivered)
		cancel()
		require.NoError(t, <-handedOff)
		require.NoError(t, c.Close(t.Context()))
	})
	require.Empty(t, logged.Brief())
}
