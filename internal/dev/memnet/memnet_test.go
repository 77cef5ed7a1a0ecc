package memnet_test

import (
	"context"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/memnet"
	"github.com/stretchr/testify/require"
)

const address = "127.0.0.2:80"

// echo starts an echo server that accepts a single connection.
func echo(t *testing.T, n *memnet.Network) {
	l, err := n.Listen(address)
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		if c, err := l.Accept(); err == nil {
			stop := context.AfterFunc(t.Context(), func() { c.Close() })
			defer stop()
			defer c.Close()
			_, _ = io.Copy(c, c)
		}
	}()
}

func ping(c net.Conn) error {
	if _, err := c.Write([]byte("ping")); err != nil {
		return err
	}
	_ = c.SetDeadline(time.Now().Add(time.Second))
	_, err := io.ReadFull(c, make([]byte, 4))
	return err
}

func TestRoundTripTime(t *testing.T) {
	for _, roundTrip := range []time.Duration{0, 80 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			n := &memnet.Network{RoundTrip: roundTrip}
			echo(t, n)
			start := time.Now()
			c, err := n.Dial(t.Context(), "tcp", address)
			require.NoError(t, err)
			require.NoError(t, ping(c))
			require.Equal(t, 2*roundTrip, time.Since(start))
			require.Equal(t, 1, n.Sockets())

			require.NoError(t, c.Close())
			require.ErrorIs(t, ping(c), net.ErrClosed)
			require.Zero(t, n.Sockets())
		})
	}
}

func TestClosedListener(t *testing.T) {
	var n memnet.Network
	l, err := n.Listen("127.0.0.2:0")
	require.NoError(t, err)
	_, err = n.Listen(l.Addr().String())
	require.ErrorIs(t, err, syscall.EADDRINUSE)
	c, err := n.Dial(t.Context(), "tcp", l.Addr().String())
	require.NoError(t, err)

	require.NoError(t, l.Close())
	require.ErrorIs(t, ping(c), io.EOF)
	require.ErrorIs(t, ping(c), syscall.EPIPE)
	_, err = n.Dial(t.Context(), "tcp", l.Addr().String())
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
}

func TestVanishedHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n memnet.Network
		echo(t, &n)
		old, err := n.Dial(t.Context(), "tcp", address)
		require.NoError(t, err)
		n.Vanish(address)
		_, err = n.Dial(t.Context(), "tcp", address)
		require.ErrorIs(t, err, syscall.ETIMEDOUT)

		time.AfterFunc(2*time.Second, func() { echo(t, &n) })
		start := time.Now()
		fresh, err := n.Dial(t.Context(), "tcp", address)
		require.NoError(t, err)
		require.Equal(t, 3*time.Second, time.Since(start), "Dial should try at 0, 1 and 3 s")
		require.NoError(t, ping(fresh))
		require.ErrorIs(t, ping(old), os.ErrDeadlineExceeded)
		require.Equal(t, 3, n.Dials())
	})
}
