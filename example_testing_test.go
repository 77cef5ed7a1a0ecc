package distkit_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/require"
)

// This file contains the examples for docs/testing.md.

func newServer(limits ratelimit.Decider) (http.Handler, error) {
	limit, err := httplimit.New(limits, httplimit.WithKey(httplimit.KeyByIP()))
	if err != nil {
		return nil, err
	}
	return limit.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})), nil
}

func status(h http.Handler) int {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	return w.Code
}

func TestHourlyLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits, err := ratelimit.NewKeyed(ratelimit.PerHour(1))
		require.NoError(t, err)
		server, err := newServer(limits)
		require.NoError(t, err)

		require.Equal(t, http.StatusOK, status(server))
		require.Equal(t, http.StatusTooManyRequests, status(server))
		time.Sleep(time.Hour) // returns immediately
		require.Equal(t, http.StatusOK, status(server))
	})
}

func TestPricesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		price := "$4"
		database := lru.ReadOnly(func(context.Context, string) (string, error) { return price, nil })
		prices, err := lru.NewBacked(100, database, lru.Backing[string]{}, lru.WithTTL(time.Minute))
		require.NoError(t, err)
		get := func() string {
			value, err := prices.Get(t.Context(), "tea")
			require.NoError(t, err)
			return value
		}

		require.Equal(t, "$4", get())
		price = "$5"
		require.Equal(t, "$4", get())
		time.Sleep(time.Minute)
		require.Equal(t, "$5", get())
	})
}

type outage struct{}

func (outage) Decide(context.Context, string, int64) (ratelimit.Result, error) {
	return ratelimit.Result{}, errors.New("the store is down")
}

func TestLimiterOutage(t *testing.T) {
	server, err := newServer(outage{})
	require.NoError(t, err)
	require.Equal(t, http.StatusServiceUnavailable, status(server))
}
