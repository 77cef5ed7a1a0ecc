package redislimit_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
)

// An organization has daily and monthly token quotas, and each of its API keys has limits on
// requests, input tokens and output tokens. Verify the API key before these middlewares, or every
// made-up key gets fresh limits. See docs/ratelimit/metered.md for a complete gateway with
// authentication and slots.
func Example_organizations() {
	check := func(errs ...error) {
		if err := errors.Join(errs...); err != nil {
			panic(err)
		}
	}
	store, err := miniredis.Run() // stands in for your Redis
	check(err)
	defer store.Close()
	client := redis.NewClient(&redis.Options{Addr: store.Addr()})
	defer client.Close()

	quota := func(q ratelimit.Quota) func(context.Context, string) (ratelimit.Quota, error) {
		return func(context.Context, string) (ratelimit.Quota, error) { return q, nil }
	}
	day, err1 := redislimit.NewQuotas(client, quota(ratelimit.Daily(200_000, time.UTC)), redislimit.WithPrefix("org:day:"))
	month, err2 := redislimit.NewQuotas(client, quota(ratelimit.Monthly(5_000_000, 1, time.UTC)), redislimit.WithPrefix("org:month:"))
	requests, err3 := redislimit.New(client, ratelimit.PerHour(2), redislimit.WithPrefix("key:requests:"))
	input, err4 := redislimit.New(client, ratelimit.PerMinute(100_000), redislimit.WithPrefix("key:input:"))
	output, err5 := redislimit.New(client, ratelimit.PerMinute(20_000), redislimit.WithPrefix("key:output:"))
	noRate, err6 := ratelimit.NewKeyed(ratelimit.Unlimited)
	check(err1, err2, err3, err4, err5, err6)

	// Keys are stored in Redis as they are, so never use the credential itself.
	byDigest := func(r *http.Request) (string, error) {
		return fmt.Sprintf("%x", sha256.Sum256([]byte(r.Header.Get("API-Key")))), nil
	}
	orgOf := func(*http.Request) (string, error) { return "acme", nil }
	promptTokens := func(*http.Request) int64 { return 9000 }
	maxOutput := func(*http.Request) int64 { return 4096 }
	bothTokens := func(r *http.Request) int64 { return promptTokens(r) + maxOutput(r) }

	onDeny := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, code := http.StatusTooManyRequests, "rate_limit_exceeded"
		if _, decided := httplimit.FromContext(r.Context()); !decided {
			status, code = http.StatusServiceUnavailable, "server_error"
		} else if w.Header().Get("X-Should-Retry") == "false" {
			code = "insufficient_quota"
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error": {"message": %q, "type": %q, "code": %[2]q}}`, http.StatusText(status), code)
	})

	org, err1 := httplimit.New(noRate, httplimit.WithKey(orgOf), httplimit.WithOnDeny(onDeny),
		httplimit.WithMeter(bothTokens, day, month))
	key, err2 := httplimit.New(requests, httplimit.WithKey(byDigest), httplimit.WithOnDeny(onDeny),
		httplimit.WithMeter(promptTokens, input), httplimit.WithMeter(maxOutput, output))
	check(err1, err2)
	// The per-key middleware runs first, so requests it rejects cost the organization nothing.
	handler := key.Handler(org.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		in, out := int64(9000), int64(200) // as the model reports them
		httplimit.SetMeterCost(r.Context(), input, in)
		httplimit.SetMeterCost(r.Context(), output, out)
		httplimit.SetCost(r.Context(), in+out) // for all other meters
	})))

	for range 3 {
		r := httptest.NewRequest(http.MethodPost, "/v1/chat/completions", nil)
		r.Header.Set("API-Key", "alice")
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			fmt.Println(w.Code, w.Body)
		}
	}

	usage, err := month.Decide(context.Background(), "acme", 0)
	check(err)
	monthly, err := month.QuotaOf(context.Background(), "acme")
	check(err)
	_, reset := monthly.Period(time.Now())
	fmt.Printf("%d of %d used; resets on day %d\n", usage.Limit-usage.Remaining, usage.Limit, reset.Day())
	// Output:
	// 429 {"error": {"message": "Too Many Requests", "type": "rate_limit_exceeded", "code": "rate_limit_exceeded"}}
	// 18400 of 5000000 used; resets on day 1
}
