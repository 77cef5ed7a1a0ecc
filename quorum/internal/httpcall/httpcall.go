// Package httpcall has the rules by which httpquorum and httpgossip limit what one peer can
// cost: connections are bounded, a redirect must repeat the request, and no body is read beyond a
// limit.
//
// It is tested through those packages, in httpquorum/connections_test.go, httpquorum/idle_test.go,
// httpquorum/httpquorum_test.go, httpquorum/proof_test.go and httpgossip/exchange_test.go.
//
// # Connections
//
// Calls of a healthy host must find open connections, and a host that has failed must hold few sockets.
// For example, replicas are 80 ms away and the deadline is 150 ms, so a call that has to dial first fails.
// But if the machine of a replica vanishes, each idle connection to it costs a call its whole timeout, and
// each further call leaves a dial behind that hangs.
//
// Each remedy below mends what the previous one leaves or causes. The test that fails without it is in
// httpquorum, or where it says so in internal/curves/quorum.
//
//  1. Keep connections. The transport keeps 256 idle connections to a host (transport.go). A quorum read
//     cancels the call that it does not need, and net/http would close that connection. So the request
//     lingers for up to a second (httpquorum/linger.go). TestReadsKeepTheirConnections needs both.
//  2. Lingering requests would pile up at a replica that hangs, so at most 128 linger there
//     (TestAReplicaThatHangsHoldsFewConnections).
//  3. The connections that are kept may lead to a vanished machine. So when a request on an idle connection
//     reaches its deadline, the other idle connections to that host are purged (idle.go,
//     TestACallPassesOverTheConnectionsToAVanishedMachine). A request that is canceled after 500 ms counts
//     too (TestReadsThatAreCanceledFindAVanishedMachine).
//  4. A healthy host with a few slow calls would keep losing its connections. So a host is purged at most
//     every 10 s (TestSlowCallsCostAHostItsConnectionsOnceInTenSeconds), and HTTP/2, which has pings, never
//     (TestASlowCallClosesNoConnectionOfHTTP2).
//  5. Without idle connections, each call dials. So while 16 dials to a host are unanswered, further dials
//     wait (dialer.go, TestAHostThatDropsPackets).
//  6. That would cost the first calls of a distant host a round trip. So in the first 250 ms of a silence, a
//     dial waits only for a tenth of its caller's time (TestReads of the curves, "80 ms away").
package httpcall

import (
	"errors"
	"fmt"
	"io"
	"math"
)

// maxText is the number of bytes that are read from the body of an error.
const maxText = 4096

// ErrTooLarge means that a body is longer than its limit.
var ErrTooLarge = errors.New("value is too large")

// ReadAtMost reads r to its end, because otherwise the connection is not reused. It returns
// ErrTooLarge if r has more than maxBytes.
func ReadAtMost(r io.Reader, maxBytes int64) ([]byte, error) {
	maxBytes = min(maxBytes, math.MaxInt64-1)
	b, err := io.ReadAll(io.LimitReader(r, maxBytes+1))
	if err == nil && int64(len(b)) > maxBytes {
		err = fmt.Errorf("%w: more than %d bytes", ErrTooLarge, maxBytes)
	}
	return b, err
}

// ErrorText reads the beginning of the body of an error.
func ErrorText(r io.Reader) []byte {
	text, _ := io.ReadAll(io.LimitReader(r, maxText)) // the status is enough if this fails
	return text
}
