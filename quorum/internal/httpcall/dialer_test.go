package httpcall

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/sleep"
	"github.com/stretchr/testify/assert"
)

// Only a dial whose lookup times out is retried, and only once.
func TestDialRetry(t *testing.T) {
	original := defaultTransport.DialContext
	defer func() { defaultTransport.DialContext = original }()
	lookupTimeout := &net.OpError{Op: "dial", Err: &net.DNSError{IsTimeout: true}}
	notFound := &net.OpError{Op: "dial", Err: &net.DNSError{IsNotFound: true}}

	for name, test := range map[string]struct {
		lookup, connect time.Duration
		lookupErr       error

		wantErr  error
		wantTime time.Duration
	}{
		"one dead name server":  {lookup: 6 * time.Second, wantTime: 11 * time.Second},
		"two dead name servers": {lookup: 11 * time.Second, wantTime: 16 * time.Second},
		"no live name server":   {lookup: time.Hour, wantErr: lookupTimeout, wantTime: 17 * time.Second},
		"unknown name":          {lookup: time.Second, lookupErr: notFound, wantErr: notFound, wantTime: time.Second},
		"dead host":             {connect: time.Hour, wantErr: context.DeadlineExceeded, wantTime: 5 * time.Second},
	} {
		defaultTransport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			switch {
			case !sleep.For(ctx, test.lookup):
				return nil, lookupTimeout
			case test.lookupErr != nil:
				return nil, test.lookupErr
			case !sleep.For(ctx, test.connect):
				return nil, ctx.Err()
			}
			return new(net.TCPConn), nil
		}
		synctest.Test(t, func(t *testing.T) {
			d := &dialer{hosts: map[string]*pendingDials{}}
			start := time.Now()
			_, err := d.dialContext(context.WithValue(t.Context(), requestKey{}, t.Context()), "tcp", "a:80")
			assert.ErrorIs(t, err, test.wantErr, name)
			assert.Equal(t, test.wantTime, time.Since(start), name)
		})
	}
}
