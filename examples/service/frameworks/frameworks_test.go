package frameworks

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/gofiber/fiber/v3"
	"github.com/labstack/echo/v5"
	"github.com/stretchr/testify/assert"
)

// handler returns the response body for GET /users/:id. frameworkCtx is the framework's own context
// type if it implements context.Context, and nil otherwise.
type handler func(requestCtx, frameworkCtx context.Context, id string) string

// servers maps each framework to a function that starts a rate-limited server and returns its URL.
var servers = map[string]func(*testing.T, *httplimit.Middleware, handler) string{
	"chi": func(t *testing.T, limit *httplimit.Middleware, h handler) string {
		router := chi.NewRouter()
		Chi(router, limit)
		router.Get("/users/{id}", func(w http.ResponseWriter, r *http.Request) {
			io.WriteString(w, h(r.Context(), nil, chi.URLParam(r, "id")))
		})
		return serve(t, router)
	},
	"echo": func(t *testing.T, limit *httplimit.Middleware, h handler) string {
		e := echo.New()
		Echo(e, limit)
		e.GET("/users/:id", func(c *echo.Context) error { return c.String(200, h(c.Request().Context(), nil, c.Param("id"))) })
		return serve(t, e)
	},
	"gin": func(t *testing.T, limit *httplimit.Middleware, h handler) string {
		gin.SetMode(gin.ReleaseMode)
		router := gin.New()
		Gin(router, limit)
		router.GET("/users/:id", func(c *gin.Context) { c.String(200, "%s", h(c.Request.Context(), c, c.Param("id"))) })
		return serve(t, router)
	},
	"fiber": func(t *testing.T, limit *httplimit.Middleware, h handler) string {
		app := fiber.New()
		Fiber(app, limit)
		app.Get("/users/:id", func(c fiber.Ctx) error { return c.SendString(h(c.Context(), c, c.Params("id"))) })
		return serveFiber(t, app)
	},
}

func serveFiber(t *testing.T, app *fiber.App) string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go app.Listener(listener, fiber.ListenConfig{DisableStartupMessage: true})
	t.Cleanup(func() { app.Shutdown() })
	return "http://" + listener.Addr().String()
}

func serve(t *testing.T, h http.Handler) string {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func perDay(n int64) *ratelimit.Keyed { return must(ratelimit.NewKeyed(ratelimit.PerDay(n))) }

func get(url string) (*http.Response, string) {
	resp := must(http.Get(url))
	defer resp.Body.Close()
	return resp, string(must(io.ReadAll(resp.Body)))
}

func status(url string) int {
	resp, _ := get(url)
	return resp.StatusCode
}

func TestRejectedRequestsSkipHandler(t *testing.T) {
	for name, start := range servers {
		t.Run(name, func(t *testing.T) {
			var handled atomic.Int64
			// In echo, a trailing parameter also matches slashes, so "GET /users/:id" would be too
			// narrow.
			limit := must(httplimit.NewRules(httplimit.Rule{Pattern: "GET /users/*", Limiter: perDay(1), Key: httplimit.KeyByIP()}))
			url := start(t, limit, func(_, _ context.Context, id string) string {
				handled.Add(1)
				return id
			})

			resp, body := get(url + "/users/ann")
			assert.Equal(t, "ann", body)
			assert.Equal(t, `"default";q=1;w=86400`, resp.Header.Get("RateLimit-Policy"))
			assert.Contains(t, resp.Header.Get("RateLimit"), "r=0")

			resp, body = get(url + "/users/bob")
			assert.Equal(t, http.StatusTooManyRequests, resp.StatusCode)
			assert.Equal(t, []string{"application/problem+json"}, resp.Header["Content-Type"])
			assert.NotEmpty(t, resp.Header.Get("Retry-After"))
			assert.Contains(t, body, "quota-exceeded")

			for _, path := range []string{"/USERS/bob", "/users/bob/", "/users/b%2Fb", "/x/../users/bob", "//users/bob"} {
				assert.GreaterOrEqual(t, status(url+path), 400, path)
			}
			assert.Equal(t, http.StatusNotFound, status(url+"/other"))
			assert.EqualValues(t, 1, handled.Load())
		})
	}
}

func TestConcurrencyLimit(t *testing.T) {
	for name, start := range servers {
		t.Run(name, func(t *testing.T) {
			running := make(chan bool)
			finish := make(chan bool)
			first := make(chan int)
			url := start(t, must(httplimit.New(perDay(100), httplimit.WithKey(httplimit.KeyByIP()), httplimit.WithConcurrency(1))), func(_, _ context.Context, id string) string {
				if id == "slow" {
					close(running)
					<-finish
				}
				return id
			})
			go func() { first <- status(url + "/users/slow") }()
			<-running
			for range 7 {
				assert.Equal(t, http.StatusServiceUnavailable, status(url+"/users/ann"))
			}
			close(finish)
			assert.Equal(t, http.StatusOK, <-first)
			assert.Equal(t, http.StatusOK, status(url+"/users/ann"))
		})
	}
}

func TestRefund(t *testing.T) {
	for name, start := range servers {
		t.Run(name, func(t *testing.T) {
			url := start(t, must(httplimit.New(perDay(1), httplimit.WithKey(httplimit.KeyByIP()))), func(requestCtx, frameworkCtx context.Context, id string) string {
				if frameworkCtx != nil {
					assert.ErrorIs(t, httplimit.Refund(frameworkCtx), httplimit.ErrNoMiddleware)
				}
				assert.NoError(t, httplimit.Refund(requestCtx))
				return id
			})
			for range 3 {
				assert.Equal(t, http.StatusOK, status(url+"/users/ann"))
			}
		})
	}
}
