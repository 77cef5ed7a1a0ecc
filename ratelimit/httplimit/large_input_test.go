package httplimit_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLargeInputs(t *testing.T)      { testkit.TestLargeInputs(t, largeInputs) }
func BenchmarkLargeInputs(b *testing.B) { testkit.BenchmarkLargeInputs(b, largeInputs) }

var largeInputs = []testkit.LargeInput{
	largePath("slashes", "/x%2Fy", "/"),
	largePath("encoded slashes", "/", "%2F"),
	largePath("encoded slashes between letters", "/", "a%2f"),
	largePath("segments with encoded slashes", "", "/a%2Fb"),
	largePath("tiny segments", "/x%2Fy", "/a"),
	largePath("dot segments", "", "/."),
	largePath("parent segments", "", "/a/.."),
	largePath("segment of dots", "/x%2Fy/", "."),
	largePath("segment that needs escaping", "/./x%2Fy", "\xff"),

	largeAddress("empty addresses", "X-Forwarded-For", ","),
	largeAddress("trusted addresses", "X-Forwarded-For", "192.0.2.1,"),
	largeAddress("long address", "X-Forwarded-For", "\xff"),
	largeAddress("Forwarded parameters", "Forwarded", "a=b;"),
	{Name: "long remote address", N: 10_000, Prepare: func(_ testing.TB, n int) (int, func() error) {
		r := &http.Request{RemoteAddr: strings.Repeat("\xff", n)} // some middleware copies it from a header
		return n, func() error {
			_, err := httplimit.KeyByIP()(r)
			return err
		}
	}},

	largeResponse("commas", func(n int) http.Header {
		return http.Header{"Ratelimit": {strings.Repeat(",", n)}}
	}),
	largeResponse("tiny members", func(n int) http.Header {
		return http.Header{"Ratelimit": {strings.Repeat("a,", n) + "a"}}
	}),
	largeResponse("header lines", func(n int) http.Header {
		return http.Header{"Ratelimit": strings.Fields(strings.Repeat("a;r=0;t=1 ", n))}
	}),
	largeResponse("parameters", func(n int) http.Header {
		return http.Header{"Ratelimit": {"a;r=0;t=1" + testkit.Numbered(";%x", n)}}
	}),
	largeResponse("parameters that are not integers", func(n int) http.Header {
		return http.Header{"Ratelimit": {"a;r=0;t=0" + strings.Repeat(";a=x", n)}}
	}),
	largeResponse("long policy name", func(n int) http.Header {
		return http.Header{"Ratelimit": {`"` + strings.Repeat("a", n) + `";r=0;t=1`}}
	}),
	largeResponse("limits and policies", func(n int) http.Header { return limitsAndPolicies(n, n) }),
	largeResponse("long Retry-After", func(n int) http.Header {
		return http.Header{"Retry-After": {strings.Repeat("\xff", n)}}
	}),
	largeResponse("long reset", func(n int) http.Header {
		return http.Header{"X-Ratelimit-Remaining": {"0"}, "X-Ratelimit-Reset": {strings.Repeat("\xff", n)}}
	}),
	largeResponse("legacy limits and long Date", func(n int) http.Header { return legacyLimits(strings.Repeat("\xff", n), "0") }),
	largeResponse("legacy limits and long Age", func(n int) http.Header {
		return legacyLimits("Sat, 01 Jan 2000 00:00:00 GMT", strings.Repeat("9", n))
	}),
}

// largePath is a request whose path is prefix followed by repetitions of unit.
func largePath(name, prefix, unit string) testkit.LargeInput {
	return testkit.LargeInput{Name: name, N: 10_000, Prepare: func(t testing.TB, n int) (int, func() error) {
		paused := keyed(t, ratelimit.Paused)
		m, err := rulesByIP(
			httplimit.Rule{Pattern: "/", Limiter: paused},
			httplimit.Rule{Pattern: "GET /projects/{id}/{tab}", Limiter: paused},
		)
		require.NoError(t, err)
		r := httptest.NewRequest(http.MethodGet, prefix+strings.Repeat(unit, n), nil)
		return len(r.RequestURI), func() error { return rejectionBody(t, m, r) }
	}}
}

// largeAddress is a request from a trusted proxy whose header consists of repetitions of unit.
func largeAddress(name, header, unit string) testkit.LargeInput {
	return testkit.LargeInput{Name: name, N: 2_000, Prepare: func(t testing.TB, n int) (int, func() error) {
		key, err := httplimit.KeyByClientIP(httplimit.ClientIP{Header: header, Trusted: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}})
		require.NoError(t, err)
		m := middleware(t, keyed(t, ratelimit.Paused), httplimit.WithKey(key))
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set(header, strings.Repeat(unit, n))
		return n * len(unit), func() error { return rejectionBody(t, m, r) }
	}}
}

// rejectionBody returns the body of m's response to r as an error.
func rejectionBody(t testing.TB, m *httplimit.Middleware, r *http.Request) error {
	w := httptest.NewRecorder()
	m.Serve(w, r, func(*http.Request) { t.Error("the request was allowed") })
	return errors.New(w.Body.String())
}

// largeResponse is a 429 response to a transport that paces its requests and retries without waiting.
func largeResponse(name string, header func(n int) http.Header) testkit.LargeInput {
	return testkit.LargeInput{Name: name, N: 3_000, Prepare: func(_ testing.TB, n int) (size int, process func() error) {
		resp := &http.Response{StatusCode: http.StatusTooManyRequests, Header: header(n), Body: http.NoBody}
		for name, values := range resp.Header {
			size += len(name) + len(strings.Join(values, ","))
		}
		server := roundTripFunc(func(*http.Request) (*http.Response, error) {
			next := resp
			resp = &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}
			return next, nil
		})
		transport := httplimit.NewTransport(server, httplimit.WithPacing(), httplimit.WithMaxWait(0))
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		return size, func() error {
			_, err := transport.RoundTrip(r)
			return err
		}
	}}
}

// limitsAndPolicies returns RateLimit and RateLimit-Policy lists with the given numbers of members.
func limitsAndPolicies(limits, policies int) http.Header {
	return http.Header{
		"Ratelimit":        strings.Fields(testkit.Numbered("p%d;r=0;t=1 ", limits)),
		"Ratelimit-Policy": strings.Fields(testkit.Numbered("p%d;q=5;w=1 ", policies)),
	}
}

// legacyLimits returns 20 exhausted limits whose reset times depend on the Date and Age headers.
func legacyLimits(date, age string) http.Header {
	h := http.Header{"Date": {date}, "Age": {age}}
	for i := range 20 {
		h.Set("X-RateLimit-Remaining-"+strconv.Itoa(i), "0")
		h.Set("X-RateLimit-Reset-"+strconv.Itoa(i), "900000000")
	}
	return h
}

func TestQuotasMemberLimit(t *testing.T) {
	quotas := httplimit.Quotas(limitsAndPolicies(1024, 1024))
	require.Len(t, quotas, 1024)
	assert.Equal(t, int64(5), quotas[1023].Limit)

	assert.Zero(t, len(httplimit.Quotas(limitsAndPolicies(1025, 1))), "too many limits")

	quotas = httplimit.Quotas(limitsAndPolicies(1, 1025))
	require.Len(t, quotas, 1)
	assert.Zero(t, quotas[0].Limit, "too many policies")
}
