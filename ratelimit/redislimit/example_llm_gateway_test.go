package redislimit_test

// This file is the gateway that docs/ratelimit/metered.md excerpts.
// example_llm_gateway_checks_test.go tests it.

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
)

func runGateway(listener net.Listener, client *redis.Client, accounts map[string]account, model upstream) error {
	monthly := func(_ context.Context, key string) (ratelimit.Quota, error) {
		return ratelimit.Monthly(5_000_000, 1, time.UTC), nil
	}
	requests, err1 := redislimit.New(client, ratelimit.PerMinute(60), redislimit.WithPrefix("api:requests:"))
	tokens, err2 := redislimit.New(client, ratelimit.PerMinute(100_000), redislimit.WithPrefix("api:tokens:"))
	streams, err3 := redislimit.NewSlots(client, func(_ context.Context, key string) (int, error) { return 4, nil }, redislimit.WithPrefix("api:"))
	month, err4 := redislimit.NewQuotas(client, monthly, redislimit.WithPrefix("api:"))
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return err
	}
	defer streams.Close()

	limit, err := httplimit.New(requests, httplimit.WithKey(byKey), httplimit.WithOnDeny(onDeny),
		httplimit.WithSlots(streams), httplimit.WithMeter(bothTokens, tokens, month))
	if err != nil {
		return err
	}
	handler := model.relay(func(ctx context.Context, used usage) error { return httplimit.SetCost(ctx, used.In+used.Out) })
	return serve(listener, accounts, limit.Handler(handler))
}

type account struct{ Key, Org string } // IDs, not secrets, because they are stored in Redis

type accountKey struct{}

func byKey(r *http.Request) (string, error) {
	return r.Context().Value(accountKey{}).(account).Key, nil
}

func byOrg(r *http.Request) (string, error) {
	return r.Context().Value(accountKey{}).(account).Org, nil
}

func serve(listener net.Listener, accounts map[string]account, next http.Handler) error {
	authenticate := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a, ok := accounts[strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")]
		if !ok {
			http.Error(w, "unknown API key", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), accountKey{}, a)))
	})
	server := &http.Server{Handler: http.MaxBytesHandler(authenticate, 256<<10), ReadTimeout: time.Minute, WriteTimeout: 10 * time.Minute}
	return server.Serve(listener)
}

func peekBody(r *http.Request) []byte {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(body), r.Body)) // a read error is returned again
	return body
}

func countTokens(body []byte) int64 {
	type part struct {
		Image json.RawMessage `json:"image_url"`
	}
	var request struct{ Messages []struct{ Content []part } }
	json.Unmarshal(body, &request) // skips string content
	size := len(body)
	for _, message := range request.Messages {
		for _, p := range message.Content {
			size -= max(0, len(p.Image)-8000) // at most 2,000 tokens per image
		}
	}
	return int64(size / 4)
}

func promptTokens(r *http.Request) int64 { return countTokens(peekBody(r)) }

func outputTokens(r *http.Request) int64 {
	var request struct {
		Max       int64 `json:"max_completion_tokens"`
		LegacyMax int64 `json:"max_tokens"`
	}
	json.Unmarshal(peekBody(r), &request) // the upstream rejects invalid JSON
	if n := max(request.Max, request.LegacyMax); n > 0 {
		return min(n, 4096)
	}
	return 4096
}

func bothTokens(r *http.Request) int64 { return promptTokens(r) + outputTokens(r) }

type upstream struct {
	URL, Secret string
	Client      *http.Client // set a Timeout, because a hung handler keeps its slot
}

func (u upstream) relay(report func(context.Context, usage) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := report(r.Context(), usage{}); err != nil { // charge nothing if the upstream fails
			http.Error(w, "the request cannot be metered", http.StatusInternalServerError)
			return
		}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		request, added := withUsage(body)
		resp, err := u.post(r.Context(), request)
		if err != nil {
			http.Error(w, "the model is unavailable", http.StatusBadGateway)
			return
		}
		defer resp.Body.Close()
		w.Header().Set("Content-Type", resp.Header.Get("Content-Type"))
		w.Header()["Retry-After"] = resp.Header["Retry-After"]
		w.WriteHeader(resp.StatusCode)
		if resp.StatusCode != http.StatusOK {
			io.Copy(w, resp.Body)
			return
		}

		used := usage{In: countTokens(body)}
		http.NewResponseController(w).Flush()
		reader := bufio.NewReader(resp.Body)
		streams := strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream")
		for err == nil {
			var chunk []byte
			if streams {
				chunk, err = reader.ReadBytes('\n')
			} else {
				chunk, err = reader.ReadBytes(0) // reads to EOF, because JSON contains no NUL bytes
			}
			if onlyUsage := used.add(chunk); onlyUsage && added {
				chunk = nil                     // the client did not request the counts, and may index choices[0]
				_, err = reader.ReadBytes('\n') // the blank line that ends the event
			}
			report(r.Context(), used) // no I/O; settled when the handler returns
			w.Write(chunk)
			http.NewResponseController(w).Flush()
		}
		if err != io.EOF {
			panic(http.ErrAbortHandler) // so the client can tell that the response is truncated
		}
	}
}

// withUsage requests token counts, which streams omit by default.
func withUsage(body []byte) (_ []byte, added bool) {
	var request map[string]json.RawMessage
	var options map[string]any
	json.Unmarshal(body, &request)
	json.Unmarshal(request["stream_options"], &options)
	stream := string(request["stream"]) // some servers also accept 1 or "true"
	if stream == "" || stream == "null" || stream == "false" || options["include_usage"] == true {
		return body, false
	}
	json.Unmarshal([]byte(`{"include_usage":true}`), &options) // keeps other options
	request["stream_options"], _ = json.Marshal(options)
	body, _ = json.Marshal(request)
	return body, true
}

func (u upstream) post(ctx context.Context, body []byte) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, u.URL, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Authorization", "Bearer "+u.Secret)
	r.Header.Set("Content-Type", "application/json")
	return u.Client.Do(r)
}

type usage struct {
	In    int64 `json:"prompt_tokens"`
	Out   int64 `json:"completion_tokens"`
	Total int64 `json:"total_tokens"`
}

// add adds an estimate for chunk, or replaces the totals if chunk carries the model's own counts.
func (u *usage) add(chunk []byte) (onlyUsage bool) {
	var c struct {
		Choices []struct{ Delta struct{ Content string } }
		Usage   *usage
	}
	json.Unmarshal(bytes.TrimPrefix(chunk, []byte("data:")), &c) // other lines leave c empty
	for _, choice := range c.Choices {
		u.Out += max(1, int64(len(choice.Delta.Content)/4))
	}
	if c.Usage != nil && c.Usage.In > 0 { // unrecognized field names must not zero the cost
		*u = *c.Usage
	}
	if c.Usage != nil { // some providers count reasoning only in the total
		u.Out = max(u.Out, c.Usage.Total-u.In)
	}
	return c.Usage != nil && len(c.Choices) == 0
}

var onDeny = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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

func runForOrganizations(listener net.Listener, client *redis.Client, accounts map[string]account, model upstream) error {
	daily := func(_ context.Context, org string) (ratelimit.Quota, error) {
		return ratelimit.Daily(1_000_000, time.UTC), nil
	}
	monthly := func(_ context.Context, org string) (ratelimit.Quota, error) {
		return ratelimit.Monthly(5_000_000, 1, time.UTC), nil
	}
	keyRate, err1 := redislimit.New(client, ratelimit.PerMinute(100), redislimit.WithPrefix("key:requests:"))
	keySlots, err2 := redislimit.NewSlots(client, func(_ context.Context, key string) (int, error) { return 4, nil }, redislimit.WithPrefix("key:"))
	input, err3 := redislimit.New(client, ratelimit.PerMinute(100_000), redislimit.WithPrefix("key:input:"))
	output, err4 := redislimit.New(client, ratelimit.PerMinute(20_000), redislimit.WithPrefix("key:output:"))
	orgRate, err5 := redislimit.New(client, ratelimit.PerMinute(600), redislimit.WithPrefix("org:requests:"))
	orgSlots, err6 := redislimit.NewSlots(client, func(_ context.Context, org string) (int, error) { return 16, nil }, redislimit.WithPrefix("org:"))
	day, err7 := redislimit.NewQuotas(client, daily, redislimit.WithPrefix("org:day:"))
	month, err8 := redislimit.NewQuotas(client, monthly, redislimit.WithPrefix("org:month:"))
	if err := errors.Join(err1, err2, err3, err4, err5, err6, err7, err8); err != nil {
		return err
	}
	defer keySlots.Close()
	defer orgSlots.Close()

	key, err1 := httplimit.New(keyRate, httplimit.WithKey(byKey), httplimit.WithOnDeny(onDeny), httplimit.WithPolicy("key"),
		httplimit.WithSlots(keySlots), httplimit.WithMeter(promptTokens, input), httplimit.WithMeter(outputTokens, output))
	org, err2 := httplimit.New(orgRate, httplimit.WithKey(byOrg), httplimit.WithOnDeny(onDeny), httplimit.WithPolicy("org"),
		httplimit.WithSlots(orgSlots), httplimit.WithMeter(bothTokens, day, month))
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	handler := model.relay(func(ctx context.Context, used usage) error {
		return errors.Join(
			httplimit.SetMeterCost(ctx, input, used.In),
			httplimit.SetMeterCost(ctx, output, used.Out),
			httplimit.SetCost(ctx, used.In+used.Out), // for all other meters
		)
	})
	return serve(listener, accounts, key.Handler(org.Handler(handler)))
}
