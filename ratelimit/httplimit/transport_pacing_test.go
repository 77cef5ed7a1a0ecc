package httplimit_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// responseWith returns a response with the given status, and headers as name-value pairs.
func responseWith(status int, header ...string) *http.Response {
	w := httptest.NewRecorder()
	for i := 0; i < len(header); i += 2 {
		w.Header().Set(header[i], header[i+1])
	}
	w.WriteHeader(status)
	return w.Result()
}

// statusOf sends a request for path and returns the response's status, or 0 after an error.
func statusOf(t *testing.T, client http.RoundTripper, path string) int {
	resp, err := client.RoundTrip(httptest.NewRequest(http.MethodGet, "http://x"+path, nil))
	if !assert.NoError(t, err) {
		return 0
	}
	return resp.StatusCode
}

// One response asks for a pause far longer than WithMaxWait, but the server keeps accepting requests
// under its per-minute limit. Pacing must resume, so that no other request fails.
func TestPacingAfterLongPause(t *testing.T) {
	const (
		workers  = 16
		requests = 25 // per worker
	)
	for name, header := range map[string][]string{
		"an hour":         {"Retry-After", "3600"},
		"Unix time":       {"Retry-After", "946684830"},
		"topped-up quota": {"RateLimit", `"day";r=0;t=50000`, "RateLimit-Policy", `"day";q=1000;w=86400`},
	} {
		for _, latency := range []time.Duration{0, 3 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				h := middleware(t, keyed(t, ratelimit.PerMinute(60).WithBurst(12))).Handler(&recordingHandler{})
				var sent, failed atomic.Int64
				client := httplimit.NewTransport(roundTripFunc(func(*http.Request) (*http.Response, error) {
					n := sent.Add(1)
					time.Sleep(latency + latency*time.Duration(n%7)/10)
					if n == 50 {
						return responseWith(http.StatusTooManyRequests, header...), nil
					}
					return get(h, "/").Result(), nil
				}), httplimit.WithPacing())
				var pool sync.WaitGroup
				for range workers {
					pool.Go(func() {
						for range requests {
							if statusOf(t, client, "/") != http.StatusOK {
								failed.Add(1)
							}
						}
					})
				}
				pool.Wait()
				assert.EqualValues(t, 1, failed.Load(), "%s, latency %v", name, latency)
			})
		}
	}
}

// A response without limits says nothing about another route's pause, which must still delay
// requests once its end is within WithMaxWait.
func TestLongPauseWithUnlimitedRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reset := time.Now().Add(90 * time.Second)
		client := httplimit.NewTransport(roundTripFunc(func(r *http.Request) (*http.Response, error) {
			if left := time.Until(reset); r.URL.Path == "/limited" && left > 0 {
				return responseWith(http.StatusTooManyRequests, "Retry-After", fmt.Sprint(left.Seconds())), nil
			}
			return responseWith(http.StatusOK), nil
		}), httplimit.WithPacing(), httplimit.WithRetries(0))

		assert.Equal(t, http.StatusTooManyRequests, statusOf(t, client, "/limited"))
		time.Sleep(time.Second)
		assert.Equal(t, http.StatusOK, statusOf(t, client, "/unlimited"))
		time.Sleep(40 * time.Second)
		assert.Equal(t, http.StatusOK, statusOf(t, client, "/limited"))
	})
}

// Neither a rejection nor a request that was sent before a pause shows that the pause is over, even if
// its limit resets long before the pause ends.
func TestLongPauseWithInconclusiveResponse(t *testing.T) {
	for name, c := range map[string]struct {
		status int
		sentAt time.Duration // the pause begins at one second
	}{
		"earlier success": {http.StatusOK, 0},
		"later rejection": {http.StatusTooManyRequests, 2 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			reset := time.Now().Add(90 * time.Second)
			client := httplimit.NewTransport(roundTripFunc(func(r *http.Request) (*http.Response, error) {
				if r.URL.Path == "/slow" {
					time.Sleep(3 * time.Second)
					return responseWith(c.status, "RateLimit", `"second";r=0;t=1`), nil
				}
				if left := time.Until(reset); left > 0 {
					return responseWith(http.StatusTooManyRequests, "Retry-After", fmt.Sprint(left.Seconds())), nil
				}
				return responseWith(http.StatusOK), nil
			}), httplimit.WithPacing(), httplimit.WithRetries(0))

			time.AfterFunc(c.sentAt, func() { assert.Equal(t, c.status, statusOf(t, client, "/slow"), name) })
			time.Sleep(time.Second)
			assert.Equal(t, http.StatusTooManyRequests, statusOf(t, client, "/"), name)
			time.Sleep(40 * time.Second)
			assert.Equal(t, http.StatusOK, statusOf(t, client, "/"), name)
		})
	}
}

// A small top-up must be usable immediately, rather than spread over the time until the reset.
func TestLongPauseWithSmallTopUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		remaining := 0
		client := httplimit.NewTransport(roundTripFunc(func(*http.Request) (*http.Response, error) {
			status := http.StatusTooManyRequests
			if remaining > 0 {
				remaining--
				status = http.StatusOK
			}
			limit := fmt.Sprintf(`"day";r=%d;t=%.0f`, remaining, (30*time.Minute - time.Since(start)).Seconds())
			return responseWith(status, "RateLimit", limit, "RateLimit-Policy", `"day";q=1000;w=86400`), nil
		}), httplimit.WithPacing())

		assert.Equal(t, http.StatusTooManyRequests, statusOf(t, client, "/"))
		remaining = 60
		for range 50 {
			assert.Equal(t, http.StatusOK, statusOf(t, client, "/"))
		}
		assert.Zero(t, time.Since(start))
	})
}

// A request whose transport panicked must not count as in flight.
func TestPacingAfterPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := httplimit.NewTransport(roundTripFunc(func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/panic" {
				panic("bug")
			}
			return responseWith(http.StatusOK, "RateLimit", `"default";r=20;t=30`), nil
		}), httplimit.WithPacing())
		for range 20 {
			assert.Panics(t, func() { statusOf(t, client, "/panic") })
		}
		start := time.Now()
		for range 3 {
			statusOf(t, client, "/")
		}
		assert.Zero(t, time.Since(start))
	})
}

// The headers report a reset of one second for all of these limits, but a pool must reach their rates.
func TestPacingWithFastLimit(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 0))
	for _, limit := range []ratelimit.Limit{
		ratelimit.PerSecond(2),
		ratelimit.PerSecond(3), // its interval is not a whole number of nanoseconds
		ratelimit.PerSecond(20),
		ratelimit.PerSecond(10).WithBurst(2),
		ratelimit.PerMinute(420).WithBurst(3),
	} {
		for range testkit.Size(t, 1, 3) {
			const items = 600
			api := limitedAPI{limit, ratelimit.TokenBucket, ietfHeaders, time.Duration(1+rnd.IntN(150)) * time.Millisecond}
			workers := 4 + rnd.IntN(13)
			synctest.Test(t, func(t *testing.T) {
				server, _ := api.start(t)
				failed, took := runCalls(t, items, workers, httplimit.NewTransport(server, httplimit.WithPacing()))
				assert.Zero(t, failed, "%v, %d workers", api, workers)
				assert.Less(t, took, api.idealTime(items, workers)*13/10, "%v, %d workers", api, workers)
			})
		}
	}
}

// Processes that share a limit must not all keep sending at its stated rate, which gets about 15% of
// their requests rejected.
func TestPacingWithSharedFastLimit(t *testing.T) {
	const processes, items = 4, 1000
	synctest.Test(t, func(t *testing.T) {
		api := limitedAPI{ratelimit.PerSecond(10), ratelimit.TokenBucket, ietfHeaders, 20 * time.Millisecond}
		server, rejections := api.start(t)
		_, took := testkit.RunJob(processes, processes, func(int) error {
			failed, _ := runCalls(t, items, 2, httplimit.NewTransport(server, httplimit.WithPacing()))
			assert.Less(t, failed, items/50)
			return nil
		})
		assert.Less(t, rejections.Load(), int64(processes*items/9))
		assert.Less(t, took, api.idealTime(processes*items, processes)*13/10)
	})
}

// Without a burst, two processes collide even below the stated rate. If they return to that rate soon
// after each rejection, they lose over 10% of their items.
func TestPacingWithSharedBurstOfOne(t *testing.T) {
	const processes, workers, items, jobs = 2, 2, 300, 6
	var lost atomic.Int64
	for seed := range testkit.Seeds(t, uint64(jobs)) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		latency := time.Duration(1+rnd.IntN(100)) * time.Millisecond
		api := limitedAPI{ratelimit.PerSecond(3).WithBurst(1), ratelimit.TokenBucket, ietfHeaders, latency}
		synctest.Test(t, func(t *testing.T) {
			server, _ := api.start(t)
			testkit.RunJob(processes, processes, func(int) error {
				failed, _ := runCalls(t, items, workers, httplimit.NewTransport(server, httplimit.WithPacing()))
				lost.Add(int64(failed))
				return nil
			})
		})
	}
	assert.Less(t, lost.Load(), int64(jobs*processes*items/16))
}

// A serial client keeps following the stated rate, even after one rejection. Pacing by the reset time
// would take 300 s.
func TestPacingSerialClientWithBurstOfOne(t *testing.T) {
	const items = 300
	synctest.Test(t, func(t *testing.T) {
		api := limitedAPI{ratelimit.PerSecond(10).WithBurst(1), ratelimit.TokenBucket, ietfHeaders, 10 * time.Millisecond}
		server, rejections := api.start(t)
		require.NoError(t, callAPI(t.Context(), &http.Client{Transport: server}), "a login uses up the burst")
		failed, took := runCalls(t, items, 1, httplimit.NewTransport(server, httplimit.WithPacing()))
		assert.Zero(t, failed)
		assert.EqualValues(t, 1, rejections.Load())
		assert.Less(t, took, 3*api.idealTime(items, 1))
	})
}

// An exhausted bucket gets time to refill two events, rather than the second that it reports.
func TestPacingWithExhaustedFastLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := roundTripFunc(func(*http.Request) (*http.Response, error) {
			return responseWith(http.StatusOK, "RateLimit", `"a";r=0;t=1`, "RateLimit-Policy", `"a";q=10;w=1`), nil
		})
		_, took := runCalls(t, 2, 1, httplimit.NewTransport(server, httplimit.WithPacing()))
		assert.Equal(t, 200*time.Millisecond, took)
	})
}

// runCalls runs a job that sends one request per item through transport.
func runCalls(t *testing.T, items, workers int, transport http.RoundTripper) (failed int, took time.Duration) {
	client := &http.Client{Transport: transport}
	return testkit.RunJob(items, workers, func(int) error { return callAPI(t.Context(), client) })
}

// manyHosts is a pacing transport to a server "x" and any number of other hosts.
type manyHosts struct {
	t         *testing.T
	transport http.RoundTripper
	response  *http.Response // the next response
	visited   int
}

func newManyHosts(t *testing.T, maxWait time.Duration) *manyHosts {
	m := &manyHosts{t: t}
	respond := roundTripFunc(func(*http.Request) (*http.Response, error) { return m.response, nil })
	m.transport = httplimit.NewTransport(respond, httplimit.WithPacing(), httplimit.WithRetries(0), httplimit.WithMaxWait(maxWait))
	return m
}

// call sends a request that gets the given response, and returns how long the request was delayed.
func (m *manyHosts) call(host string, response *http.Response) time.Duration {
	m.response = response
	start := time.Now()
	_, err := m.transport.RoundTrip(httptest.NewRequest(http.MethodGet, "http://"+host, nil))
	require.NoError(m.t, err)
	return time.Since(start)
}

// visit calls n new hosts.
func (m *manyHosts) visit(n int, response *http.Response) {
	for range n {
		m.visited++
		m.call(fmt.Sprint("host-", m.visited), response)
	}
}

func pauseFor(seconds string) *http.Response {
	return responseWith(http.StatusTooManyRequests, "Retry-After", seconds)
}

func halfUsedDailyQuota() *http.Response {
	return responseWith(http.StatusOK, "RateLimit", `"day";r=400;t=80000`, "RateLimit-Policy", `"day";q=1000;w=86400`)
}

// A pause must survive calls to more hosts than the transport tracks, even if it is still longer
// than WithMaxWait when they are made.
func TestPauseAmongManyHosts(t *testing.T) {
	for name, others := range map[string]*http.Response{
		"no limits":       responseWith(http.StatusOK),
		"day-long pauses": pauseFor("86400"),
	} {
		for pause, want := range map[string]time.Duration{"45": 5 * time.Second, "90": 50 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				m := newManyHosts(t, time.Minute)
				m.visit(1100, others)
				m.call("x", pauseFor(pause))
				m.visit(1100, others)
				time.Sleep(40 * time.Second)
				assert.Equal(t, want, m.call("x", responseWith(http.StatusOK)), "%s, pause of %s s", name, pause)
			})
		}
	}
}

// However many hosts have long quotas or pauses, a new host must be paced, and must keep a pause that
// its requests would wait out.
func TestNewHostInFullTable(t *testing.T) {
	for name, others := range map[string]*http.Response{
		"half-used quotas": halfUsedDailyQuota(),
		"hour-long pauses": pauseFor("3600"),
	} {
		for _, maxWait := range testkit.Size(t, []time.Duration{time.Hour}, []time.Duration{time.Minute, time.Hour}) {
			synctest.Test(t, func(t *testing.T) {
				m := newManyHosts(t, maxWait)
				m.visit(1100, others)
				m.call("x", pauseFor("30"))
				m.visit(1100, others)
				assert.Equal(t, 30*time.Second, m.call("x", responseWith(http.StatusOK)), "%s, WithMaxWait(%v)", name, maxWait)
			})
		}
	}
}

// Hosts that have been idle for longer are evicted before one that is between two requests.
func TestActiveHostInFullTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newManyHosts(t, time.Minute)
		m.visit(1100, halfUsedDailyQuota())
		time.Sleep(time.Second)
		m.call("x", responseWith(http.StatusOK, "RateLimit", `"minute";r=5;t=50`))
		time.Sleep(time.Second)
		m.visit(999, halfUsedDailyQuota())
		m.call("x", responseWith(http.StatusOK, "RateLimit", `"minute";r=4;t=49`))
		assert.Equal(t, 10*time.Second, m.call("x", responseWith(http.StatusOK)))
	})
}

// A host with a request in flight must not be evicted, or the response's pause would be lost.
func TestInFlightHostInFullTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newManyHosts(t, time.Minute)
		m.transport = httplimit.NewTransport(roundTripFunc(func(*http.Request) (*http.Response, error) {
			response := m.response
			if response.StatusCode == http.StatusTooManyRequests {
				m.visit(1100, responseWith(http.StatusOK))
			}
			return response, nil
		}), httplimit.WithPacing(), httplimit.WithRetries(0))
		m.call("x", pauseFor("30"))
		assert.Equal(t, 30*time.Second, m.call("x", responseWith(http.StatusOK)))
	})
}

// A host whose only request is queued must not be evicted, or later requests would skip its pause.
// The other hosts have shorter pauses, so it would otherwise be the first to go.
func TestQueuedHostInFullTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newManyHosts(t, time.Minute)
		m.call("x", pauseFor("30"))
		ctx, cancel := context.WithCancel(t.Context())
		queued := make(chan error, 1)
		go func() {
			_, err := m.transport.RoundTrip(httptest.NewRequestWithContext(ctx, http.MethodGet, "http://x", nil))
			queued <- err
		}()
		synctest.Wait()

		m.visit(1100, pauseFor("10"))
		cancel()
		require.ErrorIs(t, <-queued, context.Canceled)
		assert.Equal(t, 30*time.Second, m.call("x", responseWith(http.StatusOK)))
	})
}

// recordingTransport is a RoundTripper that calls a handler directly. It records the time of each
// request and counts rejections.
type recordingTransport struct {
	h        http.Handler
	rejected int
	requests []time.Duration
	start    time.Time
}

func (l *recordingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	l.requests = append(l.requests, time.Since(l.start))
	w := get(l.h, "/")
	if w.Code == http.StatusTooManyRequests {
		l.rejected++
	}
	return w.Result(), nil
}

// A client using WithPacing is never rejected, starts to slow down only after using half of the
// limit, and achieves the full rate.
func TestPacing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, alg := range map[string]ratelimit.Algorithm{"bucket": ratelimit.TokenBucket, "window": ratelimit.FixedWindow} {
			d, err := ratelimit.NewKeyed(ratelimit.PerMinute(60), ratelimit.WithAlgorithm(alg))
			require.NoError(t, err)
			server := &recordingTransport{h: middleware(t, d).Handler(&recordingHandler{}), start: time.Now()}
			client := httplimit.NewTransport(server, httplimit.WithPacing())
			for range 200 {
				r, err := http.NewRequestWithContext(t.Context(), "GET", "http://x/", nil)
				require.NoError(t, err)
				resp, err := client.RoundTrip(r)
				require.NoError(t, err)
				require.Equal(t, 200, resp.StatusCode)
			}
			assert.Zero(t, server.rejected, name)
			assert.Zero(t, server.requests[29], name)
			assert.Positive(t, server.requests[35], name)
			assert.Less(t, server.requests[199], 4*time.Minute, name)

			// If pacing would exceed the maximum wait, the request is sent immediately and the
			// server decides.
			r, err := http.NewRequestWithContext(t.Context(), "GET", "http://x/", strings.NewReader("data"))
			require.NoError(t, err)
			start := time.Now()
			_, err = httplimit.NewTransport(server, httplimit.WithPacing(), httplimit.WithMaxWait(0)).RoundTrip(r)
			require.NoError(t, err)
			assert.Zero(t, time.Since(start))
		}
	})
}

// Concurrent callers share the transport's schedule, so few requests are rejected and the total
// time is close to the minimum that the limit allows.
func TestPacingWithConcurrentCallers(t *testing.T) {
	for _, a := range []ratelimit.Algorithm{ratelimit.TokenBucket, ratelimit.FixedWindow, ratelimit.SlidingWindow} {
		synctest.Test(t, func(t *testing.T) {
			d, err := ratelimit.NewKeyed(ratelimit.PerMinute(60), ratelimit.WithAlgorithm(a))
			require.NoError(t, err)
			h := middleware(t, d).Handler(&recordingHandler{})
			var sent, rejected atomic.Int64
			client := httplimit.NewTransport(roundTripFunc(func(*http.Request) (*http.Response, error) {
				time.Sleep(10 * time.Millisecond)
				w := get(h, "/")
				sent.Add(1)
				if w.Code != http.StatusOK {
					rejected.Add(1)
				}
				return w.Result(), nil
			}), httplimit.WithPacing())
			start := time.Now()
			var callers sync.WaitGroup
			for range 20 {
				callers.Go(func() {
					for range 15 {
						r, err := http.NewRequestWithContext(t.Context(), "GET", "http://x/", nil)
						if assert.NoError(t, err) {
							_, err = client.RoundTrip(r)
							assert.NoError(t, err)
						}
					}
				})
			}
			callers.Wait()
			t.Logf("%v: the server rejected %d of %d requests in %v", a, rejected.Load(), sent.Load(), time.Since(start))
			assert.LessOrEqual(t, rejected.Load(), sent.Load()/20, "%v", a)
			assert.Less(t, time.Since(start), 6*time.Minute, "%v", a)
		})
	}
}

// A 429 pauses the host even if a concurrent request's 200 has just updated the schedule.
func TestPacingWithRejectionAfterSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := httplimit.NewTransport(roundTripFunc(func(r *http.Request) (*http.Response, error) {
			w := httptest.NewRecorder()
			switch r.URL.Path {
			case "/allowed":
				time.Sleep(time.Second)
				w.Header().Set("RateLimit", `"default";r=5;t=1`)
			case "/rejected":
				time.Sleep(2 * time.Second)
				w.Header().Set("Retry-After", "10")
				w.WriteHeader(http.StatusTooManyRequests)
			}
			return w.Result(), nil
		}), httplimit.WithPacing(), httplimit.WithRetries(0))
		send := func(path string) {
			_, err := client.RoundTrip(httptest.NewRequest(http.MethodGet, "http://x"+path, nil))
			assert.NoError(t, err)
		}

		go send("/allowed")
		send("/rejected")
		rejectedAt := time.Now()
		send("/next")
		assert.Equal(t, 10*time.Second, time.Since(rejectedAt))
	})
}

func TestPacingWithReusedHostMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &scriptedTransport{responses: []string{"429 10"}, start: time.Now()}
		client := httplimit.NewTransport(server, httplimit.WithPacing(), httplimit.WithRetries(0))
		for range 2 {
			url := []byte("http://a/")
			r, err := http.NewRequest(http.MethodGet, unsafe.String(&url[0], len(url)), nil)
			require.NoError(t, err)
			_, err = client.RoundTrip(r)
			require.NoError(t, err)
			copy(url, "http://b/")
		}
		assert.Equal(t, []time.Duration{0, 10 * time.Second}, server.times)
	})
}
