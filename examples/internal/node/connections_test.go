package node

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/distkit/distkit/internal/memnet"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/require"
)

// A read needs two of three answers. The third call must not cost its connection.
func TestReadsReuseConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network memnet.Network
		var dials atomic.Int64
		dial := func(ctx context.Context, kind, address string) (net.Conn, error) {
			dials.Add(1)
			return network.Dial(ctx, kind, address)
		}
		_, client := startGroupOn(t, usual, network.Listen, &http.Transport{MaxIdleConnsPerHost: 16, DialContext: dial})

		before := dials.Load()
		for i := range 500 {
			_, err := client.Get(t.Context(), fmt.Sprint("key", i), vclock.Clock{})
			require.NoError(t, err)
			synctest.Wait() // for the third answer
		}
		require.Less(t, dials.Load()-before, int64(20))
	})
}
