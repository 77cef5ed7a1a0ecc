package ratelimit_test

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/internal/memnet"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This tests the procedure in ExampleQuotas_WriteTo, with a metered request in flight at shutdown.
func TestServeAndSave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "usage.bin")
		savedUsage := func() int64 {
			q := monthlyQuotas()
			assert.NoError(t, loadUsage(q, path))
			return quotaUsage(t, q, "a")
		}
		leftover := path + ".123.tmp"
		require.NoError(t, os.WriteFile(leftover, nil, 0o600))

		q := monthlyQuotas()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			settle := must(ratelimit.WaitEstimate(r.Context(), q, "a", 100))
			time.Sleep(61 * time.Second)
			assert.EqualValues(t, 100, savedUsage(), "after a crash")
			stop()
			time.Sleep(time.Second)
			assert.NoError(t, settle(7))
		})}
		var network memnet.Network
		listener := must(network.Listen("10.0.0.1:80"))
		go func() {
			conn := must(network.Dial(t.Context(), "tcp", "10.0.0.1:80"))
			defer conn.Close()
			must(io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n"))
			must(io.ReadAll(conn))
		}()
		require.NoError(t, serveAndSave(ctx, server, listener, q, path))
		assert.EqualValues(t, 7, savedUsage(), "after a shutdown")
		assert.NoFileExists(t, leftover)

		other := must(ratelimit.NewQuotas(q.QuotaOf, ratelimit.WithSecret(distkit.Secret{1})))
		assert.ErrorIs(t, serveAndSave(t.Context(), server, listener, other, path), ratelimit.ErrIncompatible)
		assert.EqualValues(t, 7, savedUsage(), "after a start with the wrong secret")
		assert.ErrorIs(t, serveAndSave(t.Context(), server, listener, monthlyQuotas(), path), http.ErrServerClosed)
		assert.EqualValues(t, 7, savedUsage(), "after a failure to serve")
		assert.ErrorIs(t, serveAndSave(t.Context(), server, listener, q, filepath.Join(path+".d", "usage.bin")), os.ErrNotExist)
	})
}
