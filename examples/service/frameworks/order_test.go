package frameworks

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/go-chi/chi/v5/middleware"
	"github.com/gofiber/fiber/v3"
	"github.com/labstack/echo/v5"
	"github.com/stretchr/testify/assert"
)

// With TimeoutHandler outside, a handler that has timed out keeps its slot and pays its full cost.
func TestTimeoutHandlerOutside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tokens := tokenQuota(10_000)
		slots := must(ratelimit.NewSlots(func(context.Context, string) (int, error) { return 1, nil }))
		limit := must(httplimit.New(perDay(100), httplimit.WithKey(httplimit.KeyByIP()), httplimit.WithSlots(slots), httplimit.WithMeter(nil, tokens)))
		slow := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Minute)
			assert.NoError(t, httplimit.SetCost(r.Context(), 1000))
		})
		h := http.TimeoutHandler(limit.Handler(slow), time.Second, "")
		for _, want := range []int{http.StatusServiceUnavailable, http.StatusTooManyRequests} {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
			assert.Equal(t, want, w.Code)
		}
		time.Sleep(time.Minute)
		assert.Equal(t, int64(1000), used(tokens, "192.0.2.1"))
	})
}

func TestLimitBeforeRealIP(t *testing.T) {
	router := chi.NewRouter()
	Chi(router, must(httplimit.New(perDay(1), httplimit.WithKey(httplimit.KeyByIP()))))
	//lint:ignore SA1019 existing programs still use it
	router.Use(middleware.RealIP)
	router.Get("/", func(http.ResponseWriter, *http.Request) {})
	for i, want := range []int{http.StatusOK, http.StatusTooManyRequests} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("X-Real-IP", fmt.Sprint("203.0.113.", i))
		w := httptest.NewRecorder()
		router.ServeHTTP(w, r)
		assert.Equal(t, want, w.Code)
	}
}

// Error handlers run after the middleware has settled the meter.
func TestRefundFromErrorHandler(t *testing.T) {
	errFailed := errors.New("the upstream failed")
	for name, start := range map[string]func(*httplimit.Middleware, func(context.Context)) string{
		"echo": func(limit *httplimit.Middleware, refund func(context.Context)) string {
			e := echo.New()
			e.HTTPErrorHandler = func(c *echo.Context, _ error) { refund(c.Request().Context()) }
			Echo(e, limit)
			e.GET("/", func(*echo.Context) error { return errFailed })
			return serve(t, e)
		},
		"gin": func(limit *httplimit.Middleware, refund func(context.Context)) string {
			gin.SetMode(gin.ReleaseMode)
			router := gin.New()
			router.Use(func(c *gin.Context) {
				c.Next()
				refund(c.Request.Context())
			})
			Gin(router, limit)
			router.GET("/", func(c *gin.Context) { c.Error(errFailed) })
			return serve(t, router)
		},
		"fiber": func(limit *httplimit.Middleware, refund func(context.Context)) string {
			app := fiber.New(fiber.Config{ErrorHandler: func(c fiber.Ctx, _ error) error {
				refund(c.Context())
				return nil
			}})
			Fiber(app, limit)
			app.Get("/", func(fiber.Ctx) error { return errFailed })
			return serveFiber(t, app)
		},
	} {
		tokens := tokenQuota(100_000)
		limit := must(httplimit.New(perDay(1), httplimit.WithKey(httplimit.KeyByIP()), httplimit.WithMeter(func(*http.Request) int64 { return 4096 }, tokens)))
		url := start(limit, func(ctx context.Context) {
			assert.Equal(t, int64(4096), used(tokens, "127.0.0.1"), name)
			assert.NoError(t, httplimit.Refund(ctx), name)
		})
		for range 3 {
			assert.Equal(t, http.StatusOK, status(url), name)
		}
		assert.Zero(t, used(tokens, "127.0.0.1"), name)
	}
}
