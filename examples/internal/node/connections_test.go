package node

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/internal/dev/memnet"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A read returns after two of three responses. Canceling the third call must not close its
// connection.
func TestReadsReuseConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network memnet.Network
		var dials atomic.Int64
		dial := func(ctx context.Context, kind, address string) (net.Conn, error) {
			dials.Add(1)
			return network.Dial(ctx, kind, address)
		}
		_, client := startGroupOn(t, defaultSettings, network.Listen, &http.Transport{MaxIdleConnsPerHost: 16, DialContext: dial})

		before := dials.Load()
		for i := range 500 {
			_, err := client.Get(t.Context(), fmt.Sprint("key", i), vclock.Clock{})
			require.NoError(t, err)
			synctest.Wait() // let the third call finish
		}
		require.Less(t, dials.Load()-before, int64(20))
	})
}

// putOn sends a PUT on conn that declares a 5-byte body but sends only value. It returns the
// response's status and body.
func putOn(t *testing.T, conn net.Conn, value string) string {
	_, err := fmt.Fprint(conn, "PUT /v1/kv/key HTTP/1.1\r\nHost: node\r\nContent-Length: 5\r\n\r\n")
	require.NoError(t, err)
	_, err = fmt.Fprint(conn, value)
	require.NoError(t, err)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(t, err)
	return fmt.Sprint(resp.StatusCode, " ", string(must(wire.ReadBody(resp))))
}

// The server must keep idle connections, even unused ones, for longer than the 90 s that clients
// keep them.
func TestIdleConnectionsStayOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := defaultSettings
		s.Interval = time.Second // background traffic is costly to simulate for so long
		s.RepairEvery = time.Hour
		g, _ := startGroup(t, s)
		dial := g.client.Transport.(*http.Transport).DialContext
		used, spare := must(dial(t.Context(), "tcp", g.addr(victim))), must(dial(t.Context(), "tcp", g.addr(victim)))
		defer used.Close()
		defer spare.Close()
		require.Equal(t, "204 ", putOn(t, used, "value"))
		time.Sleep(91 * time.Second)
		assert.Equal(t, "204 ", putOn(t, used, "value"))
		assert.Equal(t, "204 ", putOn(t, spare, "value"))
	})
}

func TestRequestBodyTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := startGroup(t, defaultSettings)
		conn := must(g.client.Transport.(*http.Transport).DialContext(t.Context(), "tcp", g.addr(victim)))
		defer conn.Close()
		assert.Equal(t, "408 the value did not arrive within 10s, send it again\n", putOn(t, conn, "va"))
	})
}
