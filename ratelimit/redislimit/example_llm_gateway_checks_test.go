package redislimit_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/memnet"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The model bills billedIn and billedOut tokens per response. It streams responseChunks chunks,
// from which the gateway estimates 200 output tokens.
const billedIn, billedOut, responseChunks = 1200, 256, 100

// fakeLLM streams a chunk every 10 ms, and reports its token usage in the last one if asked to. The
// request's "model" field selects a fault to inject.
func fakeLLM(w http.ResponseWriter, r *http.Request) {
	var request struct {
		Model   string
		Stream  bool
		Options map[string]bool `json:"stream_options"`
	}
	body, _ := io.ReadAll(r.Body)
	usageJSON := fmt.Sprintf(`"usage": {"prompt_tokens": %d, "completion_tokens": %d}`, billedIn, billedOut)
	switch {
	case json.Unmarshal(body, &request) != nil || r.Header.Get("Authorization") != "Bearer ours":
		w.WriteHeader(http.StatusTeapot)
		return
	case request.Options != nil && !request.Stream:
		w.WriteHeader(http.StatusBadRequest)
		return
	case request.Model == "overloaded":
		w.Header().Set("Retry-After", "7")
		w.WriteHeader(http.StatusInternalServerError)
		return
	case request.Model == "dead":
		panic(http.ErrAbortHandler)
	case request.Model == "other names":
		usageJSON = `"usage": {"input_tokens": 1, "output_tokens": 1}`
	case request.Model == "reasoning in the total":
		usageJSON = `"usage": {"prompt_tokens": 18, "completion_tokens": 300, "total_tokens": 2980}`
	case request.Model == "reasoning in the output":
		usageJSON = `"usage": {"prompt_tokens": 18, "completion_tokens": 2962, "total_tokens": 2980}`
	case request.Model == "only a total":
		usageJSON = `"usage": {"total_tokens": 2980}`
	}
	if !request.Stream {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, "{\n  \"choices\": [{\"message\": {\"content\": \"all\"}}],\n  %s\n}\n", usageJSON)
		return
	}

	w.Header().Set("Content-Type", "text/event-stream")
	for range responseChunks {
		http.NewResponseController(w).Flush()
		time.Sleep(10 * time.Millisecond)
		fmt.Fprint(w, `data: {"choices": [{"delta": {"content": "8 bytes "}}], "usage": null}`+"\n\n")
	}
	http.NewResponseController(w).Flush()
	time.Sleep(10 * time.Millisecond)
	if request.Model == "breaks" {
		panic(http.ErrAbortHandler)
	}
	if request.Options["include_usage"] {
		fmt.Fprintf(w, "data: {\"choices\": [], %s}\n\n", usageJSON)
	}
	fmt.Fprint(w, "data: [DONE]\n\n")
}

// gatewayFixture holds the clients for a running gateway from the manual. The API keys alice and
// bob belong to the organization acme.
type gatewayFixture struct {
	t        *testing.T
	client   *http.Client
	store    *redis.Client
	id       string // prefix of all account IDs
	commands atomic.Int64
}

type gatewayProgram func(net.Listener, *redis.Client, map[string]account, upstream) error

// withGateway starts program and a fake model, and runs test in virtual time. The clock does not
// advance during Redis calls, so the program's default timeout is sufficient even on a busy
// machine.
func withGateway(t *testing.T, program gatewayProgram, test func(*testing.T, *gatewayFixture)) {
	// Quotas follow Redis's real clock, so do not start just before their month ends.
	if _, end := ratelimit.Monthly(1, 1, time.UTC).Period(time.Now()); time.Until(end) < time.Minute {
		time.Sleep(time.Until(end))
	}
	synctest.Test(t, func(t *testing.T) {
		network := new(memnet.Network)
		transport := &http.Transport{DialContext: network.Dial}
		g := &gatewayFixture{t: t, client: &http.Client{Transport: transport}}
		g.store, g.id = connect(t)
		g.store.AddHook(g)

		back := must[net.Listener](t)(network.Listen("127.0.0.2:80"))
		front := must[net.Listener](t)(network.Listen("127.0.0.3:80"))
		go http.Serve(back, http.HandlerFunc(fakeLLM))
		accounts := map[string]account{"alice": {g.id + "alice", g.id + "acme"}, "bob": {g.id + "bob", g.id + "acme"}}
		ended := make(chan error)
		go func() { ended <- program(front, g.store, accounts, upstream{"http://127.0.0.2", "ours", g.client}) }()
		defer func() {
			time.Sleep(time.Minute)
			transport.CloseIdleConnections()
			back.Close()
			front.Close()
			assert.ErrorIs(t, <-ended, net.ErrClosed)
		}()
		test(t, g)
	})
}

func (g *gatewayFixture) DialHook(next redis.DialHook) redis.DialHook { return next }

func (g *gatewayFixture) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		g.commands.Add(1)
		return next(ctx, cmd)
	}
}

func (g *gatewayFixture) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		g.commands.Add(int64(len(cmds)))
		return next(ctx, cmds)
	}
}

// open sends a request of the given size in bytes.
func (g *gatewayFixture) open(secret, model string, streams bool, size int) *http.Response {
	body := fmt.Sprintf(`{"model": %q, "stream": %t, "max_tokens": 500}`, model, streams)
	return g.post(secret, body+strings.Repeat(" ", size-len(body)))
}

func (g *gatewayFixture) post(secret, body string) *http.Response {
	r := must[*http.Request](g.t)(http.NewRequest(http.MethodPost, "http://127.0.0.3", strings.NewReader(body)))
	// Closing the response body must disconnect immediately. Since Go 1.27, the transport drains
	// the body first if it can reuse the connection.
	r.Close = true
	r.Header.Set("Authorization", "Bearer "+secret)
	return must[*http.Response](g.t)(g.client.Do(r))
}

// complete sends a request, reads the whole response, and returns its status and body after the
// gateway has settled the cost.
func (g *gatewayFixture) complete(secret, model string, streams bool) (status int, body string) {
	resp := g.open(secret, model, streams, 4000)
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	assert.Equal(g.t, model == "breaks", err != nil, "%s: %v", model, err)
	synctest.Wait()
	return resp.StatusCode, string(data)
}

// meter returns a function that reports how much of its monthly quota an account has used since the
// previous call.
func (g *gatewayFixture) meter(prefix, name string) func() int64 {
	quota := ratelimit.Monthly(5_000_000, 1, time.UTC)
	month := must[*redislimit.Quotas](g.t)(redislimit.NewQuotas(g.store, func(context.Context, string) (ratelimit.Quota, error) { return quota, nil }, redislimit.WithPrefix(prefix)))
	left := int64(5_000_000)
	return func() int64 {
		synctest.Wait()
		before := left
		left = must[ratelimit.Result](g.t)(month.Decide(ctx, g.id+name, 0)).Remaining
		return before - left
	}
}

func TestDocumentedGatewayBilling(t *testing.T) {
	for name, x := range map[string]struct {
		program       gatewayProgram
		prefix, payer string
	}{
		"keys":          {runGateway, "api:", "alice"},
		"organizations": {runForOrganizations, "org:month:", "acme"},
	} {
		t.Run(name, func(t *testing.T) {
			withGateway(t, x.program, func(t *testing.T, g *gatewayFixture) {
				used := g.meter(x.prefix, x.payer)
				for _, c := range []struct {
					secret, model string
					streams       bool
					status        int
					cost          int64
				}{
					{"alice", "good", true, http.StatusOK, billedIn + billedOut},
					{"alice", "good", false, http.StatusOK, billedIn + billedOut},
					{"alice", "breaks", true, http.StatusOK, 1000 + 2*responseChunks},
					{"alice", "other names", true, http.StatusOK, 1000 + 2*responseChunks},
					{"alice", "reasoning in the total", true, http.StatusOK, 2980},
					{"alice", "reasoning in the total", false, http.StatusOK, 2980},
					{"alice", "reasoning in the output", true, http.StatusOK, 2980},
					{"alice", "only a total", true, http.StatusOK, 2980},
					{"alice", "overloaded", true, http.StatusInternalServerError, 0},
					{"alice", "dead", true, http.StatusBadGateway, 0},
					{"invented", "good", true, http.StatusUnauthorized, 0},
				} {
					status, _ := g.complete(c.secret, c.model, c.streams)
					assert.Equal(t, c.status, status, "%+v", c)
					assert.Equal(t, c.cost, used(), "%+v", c)
				}

				for _, chunks := range []int64{0, 10, responseChunks} {
					resp := g.open("alice", "good", true, 4000)
					assert.Equal(t, int64(1500), used(), "an open stream should be charged its estimate")
					lines := bufio.NewScanner(resp.Body)
					for range 2 * chunks {
						require.True(t, lines.Scan())
					}
					resp.Body.Close()
					assert.Equal(t, 1000+2*chunks, 1500+used(), "client disconnected after %d chunks", chunks)
				}

				resp := g.open("alice", "good", true, 300_000)
				resp.Body.Close()
				assert.Equal(t, http.StatusBadRequest, resp.StatusCode)
				assert.Zero(t, used(), "an oversized body should not be charged")

				resp = g.open("alice", "overloaded", true, 4000)
				resp.Body.Close()
				assert.Equal(t, "7", resp.Header.Get("Retry-After"))
			})
		})
	}
}

// A canceled stream pays a capped amount for an inline image, and in full for text that resembles one.
func TestDocumentedGatewayImage(t *testing.T) {
	url := `"data:image/png;base64,` + strings.Repeat("A", 200_000) + `"`
	for fields, want := range map[string]int64{
		`"messages": [{"content": "text"}, {"content": [{"image_url": {"url": URL}}]}]`: 2000,
		`"messages": [{"content": [{"text": URL}]}]`:                                    50_000,
		`"tools": [{"function": {"parameters": {"image_url": {"url": URL}}}}]`:          50_000,
	} {
		withGateway(t, runGateway, func(t *testing.T, g *gatewayFixture) {
			used := g.meter("api:", "alice")
			resp := g.post("alice", `{"stream": true, "max_completion_tokens": 500, `+strings.Replace(fields, "URL", url, 1)+`}`)
			assert.InDelta(t, want+500, used(), 50, fields)
			resp.Body.Close()
			assert.Equal(t, int64(-500), used(), fields)
		})
	}
}

// Every stream is billed exactly, but only a client that requested usage gets the chunk without choices.
func TestDocumentedGatewayUsageChunk(t *testing.T) {
	withGateway(t, runGateway, func(t *testing.T, g *gatewayFixture) {
		used := g.meter("api:", "alice")
		for options, want := range map[string]bool{`null`: false, `{"include_usage": false}`: false, `{"include_usage": true}`: true} {
			resp := g.post("alice", `{"stream": true, "stream_options": `+options+`}`)
			body := string(must[[]byte](t)(io.ReadAll(resp.Body)))
			resp.Body.Close()
			assert.Equal(t, want, strings.Contains(body, `"choices": []`), options)
			assert.Contains(t, body, "[DONE]", options)
			assert.NotContains(t, body, "\n\n\n", "some SDKs fail on an empty event")
			assert.Equal(t, int64(billedIn+billedOut), used(), options)
		}
	})

	for stream, want := range map[string]bool{`1`: true, `"true"`: true, `false`: false, `null`: false} {
		_, added := withUsage([]byte(`{"stream": ` + stream + `}`))
		assert.Equal(t, want, added, stream)
	}
	body, _ := withUsage([]byte(`{"stream": true, "stream_options": {"other": 1}}`))
	assert.JSONEq(t, `{"stream": true, "stream_options": {"other": 1, "include_usage": true}}`, string(body))
}

// A flood from one API key must not exhaust its organization's limits or add load on Redis.
func TestDocumentedGatewayKeyIsolation(t *testing.T) {
	withGateway(t, runForOrganizations, func(t *testing.T, g *gatewayFixture) {
		served := 0
		for i := range testkit.Size(t, 400, 4000) {
			if status, _ := g.complete("alice", "overloaded", false); status != http.StatusTooManyRequests {
				served++
			}
			if i%40 == 0 {
				status, body := g.complete("bob", "overloaded", false)
				require.Equal(t, http.StatusInternalServerError, status, body)
				served++
			}
		}
		// An allowed request calls eight limiters, settles four meters and releases two slots.
		t.Logf("%d commands for %d allowed requests", g.commands.Load(), served)
		assert.Less(t, g.commands.Load(), int64(14*served+100))
	})
}

func TestDocumentedGatewayRejections(t *testing.T) {
	withGateway(t, runForOrganizations, func(t *testing.T, g *gatewayFixture) {
		assertRejected := func(wantStatus int, wantCode string) {
			status, body := g.complete("alice", "good", false)
			assert.Equal(t, wantStatus, status)
			assert.Contains(t, body, `"code": "`+wantCode+`"`)
		}

		var open []io.Closer
		for range 4 {
			open = append(open, g.open("alice", "good", true, 4000).Body)
		}
		assertRejected(http.StatusTooManyRequests, "rate_limit_exceeded")
		for _, body := range open {
			body.Close()
		}
		synctest.Wait()

		// Store a value of the wrong type so that only the organization's rate limiter fails.
		rate := "org:requests:" + g.id + "acme"
		require.NoError(t, g.store.Del(ctx, rate).Err())
		require.NoError(t, g.store.LPush(ctx, rate, "foreign").Err())
		assertRejected(http.StatusServiceUnavailable, "server_error")
		require.NoError(t, g.store.Del(ctx, rate).Err())

		quota := func(context.Context, string) (ratelimit.Quota, error) {
			return ratelimit.Monthly(5_000_000, 1, time.UTC), nil
		}
		month := must[*redislimit.Quotas](t)(redislimit.NewQuotas(g.store, quota, redislimit.WithPrefix("org:month:")))
		require.NoError(t, month.Charge(ctx, g.id+"acme", 5_000_000))
		assertRejected(http.StatusTooManyRequests, "insufficient_quota")
	})
}
