package httplimit_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// tokenClients returns a client of each kind that sends its requests through next.
func tokenClients(next http.RoundTripper, opts ...httplimit.TransportOption) (batch, retrying *http.Client) {
	return httplimit.NewBatchClient(&http.Client{Transport: next, Timeout: 30 * time.Second}, maxStall, opts...),
		&http.Client{Transport: httplimit.NewTransport(next, opts...)}
}

func fixedToken(token string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) { return token, nil }
}

// cachedTokens returns a token function that calls refresh when its token is about to expire. As in
// x/oauth2, other callers wait in the meantime. Each token is its own expiration time.
func cachedTokens(refresh func() error) func(context.Context) (string, error) {
	lock := make(chan struct{}, 1) // waiting for a mutex would stop virtual time
	var expires time.Time
	return func(context.Context) (string, error) {
		lock <- struct{}{}
		defer func() { <-lock }()
		if time.Until(expires) < 10*time.Second {
			if err := refresh(); err != nil {
				return "", err
			}
			expires = time.Now().Add(5 * time.Minute)
		}
		return expires.Format(time.RFC3339), nil
	}
}

// A token expires while its server has a 20-minute fault. Every POST must be processed exactly once.
func TestTokenWithFaultyTokenServer(t *testing.T) {
	for name, fault := range map[string]struct {
		delay time.Duration
		err   error
	}{
		"outage":                      {0, errors.New("503 Service Unavailable")},
		"hung":                        {10 * time.Second, errors.New("timeout")},
		"hung for longer than a call": {time.Minute, errors.New("timeout")},
		"slow":                        {28 * time.Second, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			const items, workers = 1000, 8
			start := time.Now()
			faults := 0
			token := cachedTokens(func() error {
				if elapsed := time.Since(start); elapsed < time.Minute || elapsed > 21*time.Minute {
					return nil
				}
				faults++
				time.Sleep(fault.delay)
				return fault.err
			})
			var processed atomic.Int64
			api := roundTripFunc(func(r *http.Request) (*http.Response, error) {
				expires, err := time.Parse(time.RFC3339, strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
				if err != nil || time.Now().After(expires) {
					return &http.Response{StatusCode: http.StatusUnauthorized}, nil
				}
				processed.Add(1)
				if !sleep.For(r.Context(), 5*time.Second) {
					return nil, r.Context().Err()
				}
				return &http.Response{StatusCode: http.StatusOK}, nil
			})

			client, _ := tokenClients(api, httplimit.WithToken("http://api", token))
			failed, took := testkit.RunJob(items, workers, func(int) error {
				if !succeeds(client, requestTo(t, http.MethodPost, "http://api/items")) {
					return errors.New("item failed")
				}
				return nil
			})
			assert.Positive(t, faults, name)
			assert.Zero(t, failed, name)
			assert.EqualValues(t, items, processed.Load(), name)
			assert.Less(t, took, 35*time.Minute, name)
		})
	}
}

func TestTokenWithRedirect(t *testing.T) {
	for target, want := range map[string]string{
		"https://api/moved":       "Bearer secret",
		"https://api:443/moved":   "Bearer secret",
		"https://API/moved":       "Bearer secret",
		"https://sub.api/moved":   "",
		"https://ap\u0130/moved":  "",
		"http://api:443/moved":    "",
		"https://api:80/moved":    "",
		"https://other/moved":     "",
		"https://api.other/moved": "",
		"https://api@other/moved": "Basic YXBpOg==", // from the URL's user name
		"https://api:8443/moved":  "",
		"http://api/moved":        "",
	} {
		synctest.Test(t, func(t *testing.T) {
			var got []string
			batch, retrying := tokenClients(roundTripFunc(func(r *http.Request) (*http.Response, error) {
				got = append(got, r.Header.Get("Authorization"))
				w := httptest.NewRecorder()
				if r.URL.Path != "/moved" {
					http.Redirect(w, r, target, http.StatusTemporaryRedirect)
				}
				return w.Result(), nil
			}), httplimit.WithToken("https://api", fixedToken("secret")))
			for _, client := range []*http.Client{batch, retrying} {
				got = nil
				assert.True(t, succeeds(client, requestTo(t, http.MethodPost, "https://api/items")), target)
				assert.Equal(t, []string{"Bearer secret", want}, got, target)
			}
		})
	}
}

// A slow refresh must not use up NewTransport's retry budget, or fail a body that cannot be sent again.
func TestTokenWithSlowRefresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := roundTripFunc(func(*http.Request) (*http.Response, error) { return responseWith(http.StatusOK), nil })
		_, client := tokenClients(api, httplimit.WithToken("http://api", cachedTokens(func() error {
			time.Sleep(2 * time.Second)
			return nil
		})))
		failed, _ := testkit.RunJob(200, 200, func(item int) error {
			r := requestTo(t, http.MethodPost, "http://api/items")
			if item%2 == 0 {
				r.GetBody = nil
			}
			if !succeeds(client, r) {
				return errors.New("item failed")
			}
			return nil
		})
		assert.Zero(t, failed)
	})
}

func TestTokenOrigins(t *testing.T) {
	var got string
	api := roundTripFunc(func(r *http.Request) (*http.Response, error) {
		got = r.Header.Get("Authorization")
		return responseWith(http.StatusOK), nil
	})
	batch, retrying := tokenClients(api,
		httplimit.WithToken("HTTPS://Api:443/", fixedToken("a\n")), httplimit.WithToken("http://api:80", fixedToken("b")),
		httplimit.WithToken("http://api:443", fixedToken("c")), httplimit.WithToken("https://[::443]", fixedToken("d")))
	for target, want := range map[string]string{
		"https://api/x": "Bearer a", "http://api/x": "Bearer b", "http://api:443/x": "Bearer c",
		"https://[::443]:443/x": "Bearer d", "https://api:8443/x": "",
	} {
		for _, client := range []*http.Client{batch, retrying} {
			r := requestTo(t, http.MethodGet, target)
			assert.True(t, succeeds(client, r), target)
			assert.Equal(t, want, got, target)
			assert.Empty(t, r.Header.Get("Authorization"), "the caller's request must not change")
		}
	}
}

// A caller sets a trailer's value while the transport reads the body.
func TestTokenWithTrailer(t *testing.T) {
	var r *http.Request
	batch, retrying := tokenClients(roundTripFunc(func(sent *http.Request) (*http.Response, error) {
		r.Trailer.Set("Checksum", "1")
		assert.Equal(t, "1", sent.Trailer.Get("Checksum"))
		return responseWith(http.StatusOK), nil
	}), httplimit.WithToken("http://api", fixedToken("a")))
	for _, client := range []*http.Client{batch, retrying} {
		r = requestTo(t, http.MethodPost, "http://api/")
		r.Trailer = http.Header{"Checksum": nil}
		assert.True(t, succeeds(client, r))
	}
}

func TestTokenWithInvalidArguments(t *testing.T) {
	unreachable := roundTripFunc(func(*http.Request) (*http.Response, error) { return nil, errors.New("request was sent") })
	check := func(option httplimit.TransportOption, want string) {
		batch, retrying := tokenClients(unreachable, option)
		assert.ErrorContains(t, callAPI(t.Context(), batch), want)
		assert.ErrorContains(t, callAPI(t.Context(), retrying), want)
	}
	for _, origin := range []string{"", "api", "api:443", "ftp://api", "https://", "https://api/v1", "https://*.api", "https://api:x"} {
		check(httplimit.WithToken(origin, fixedToken("a")), `origin passed to WithToken is "`+origin+`"`)
	}
	for _, origin := range []string{"https://secret@api", "https://ann:secret@api:x", "https://api?token=secret"} {
		_, retrying := tokenClients(unreachable, httplimit.WithToken(origin, fixedToken("a")))
		err := callAPI(t.Context(), retrying)
		require.ErrorContains(t, err, "origin passed to WithToken has user information or a query")
		assert.NotContains(t, err.Error(), "secret")
	}
	check(httplimit.WithToken("http://api", nil), "must not be nil")
	check(nil, "nil")
	for _, option := range []httplimit.TransportOption{
		httplimit.WithRetries(3), httplimit.WithMaxWait(0), httplimit.WithRetryBudget(0), httplimit.WithPacing(),
		httplimit.WithIdempotent(func(*http.Request) bool { return true }),
	} {
		batch, _ := tokenClients(unreachable, option)
		assert.ErrorContains(t, callAPI(t.Context(), batch), "accepts only the option WithToken")
	}
}

func TestTokenAfterRetryDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent int
		batch, retrying := tokenClients(roundTripFunc(func(r *http.Request) (*http.Response, error) {
			assert.Equal(t, "Bearer "+time.Now().Format(time.RFC3339), r.Header.Get("Authorization"))
			if sent++; sent%2 == 0 {
				return responseWith(http.StatusOK), nil
			}
			resp := responseWith(http.StatusTooManyRequests)
			resp.Header.Set("Retry-After", "10")
			return resp, nil
		}), httplimit.WithToken("http://api", func(context.Context) (string, error) { return time.Now().Format(time.RFC3339), nil }))
		assert.NoError(t, callAPI(t.Context(), batch))
		assert.NoError(t, callAPI(t.Context(), retrying))
		assert.Equal(t, 4, sent)
	})
}

// onceBody is a request body that cannot be sent again.
type onceBody struct {
	io.Reader
	closes int
}

func (b *onceBody) Close() error {
	b.closes++
	return nil
}

// A token function that never works must end the request with its own error, well before maxStall.
func TestTokenWithWrongSecret(t *testing.T) {
	errRevoked := errors.New("invalid_client")
	for want, token := range map[string]func(context.Context) (string, error){
		"invalid_client": func(context.Context) (string, error) { return "", errRevoked },
		"empty token":    fixedToken(" "),
	} {
		synctest.Test(t, func(t *testing.T) {
			batch, retrying := tokenClients(roundTripFunc(func(*http.Request) (*http.Response, error) {
				return nil, errors.New("request was sent")
			}), httplimit.WithToken("http://api", token))
			for _, client := range []*http.Client{batch, retrying} {
				start := time.Now()
				body := &onceBody{Reader: strings.NewReader("item")}
				_, err := client.Post("http://api/items", "text/plain", body)
				assert.ErrorContains(t, err, want)
				assert.Equal(t, 1, body.closes)
				assert.Less(t, time.Since(start), 2*time.Minute)
			}
		})
	}
}

// The batch client's Timeout ends a hung refresh, and the unread body is sent with the next token.
func TestTokenWithHungRefresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		body := &onceBody{Reader: strings.NewReader("item")}
		refreshes := 0
		client, _ := tokenClients(roundTripFunc(func(r *http.Request) (*http.Response, error) {
			assert.Zero(t, body.closes)
			data, _ := io.ReadAll(r.Body)
			assert.Equal(t, "item", string(data))
			return responseWith(http.StatusOK), r.Body.Close()
		}), httplimit.WithToken("http://api", func(ctx context.Context) (string, error) {
			if refreshes++; refreshes == 1 {
				<-ctx.Done()
			}
			return "secret", ctx.Err()
		}))
		r, _ := http.NewRequest(http.MethodPost, "http://api/items", body)
		assert.True(t, succeeds(client, r))
		assert.Equal(t, 1, body.closes)
	})
}
