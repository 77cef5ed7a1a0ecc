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
// For example, a round trip takes 80 ms and the deadline is 150 ms, so a call that has to dial first fails.
// But if the machine of a replica vanishes, each idle connection to it costs a call its whole timeout, and
// each further call leaves a dial behind that hangs.
//
// Each remedy below mends what the previous one leaves or causes. In parentheses is the test that fails without
// it, which is in httpquorum unless another package is named.
//
//  1. Keep connections. For httpquorum, the transport keeps 256 idle connections to a host (transport.go). A
//     quorum read cancels the call that it does not need, and net/http would close that connection. So the
//     request lingers: it goes on for up to a second after its call has returned (httpquorum/linger.go;
//     TestReadsKeepTheirConnections needs both rules).
//  2. Lingering requests would pile up at a replica that hangs, so at most 128 linger at each replica
//     (TestAReplicaThatHangsHoldsFewConnections).
//  3. The connections that are kept may lead to a vanished machine. So when a request on a connection that was
//     idle reaches its deadline, the host is purged: its other idle connections are not used again (idle.go;
//     TestACallPassesOverTheConnectionsToAVanishedMachine). A request that is canceled after 500 ms or more without
//     an answer purges the host too (TestReadsThatAreCanceledFindAVanishedMachine).
//  4. A healthy host with a few slow calls would keep losing its connections. So a host is purged at most
//     every 10 s (TestSlowCallsCostAHostItsConnectionsOnceInTenSeconds). A connection of HTTP/2 is never purged,
//     because its pings find a vanished machine (TestASlowCallClosesNoConnectionOfHTTP2).
//  5. After a purge, each call of a vanished machine dials. So while 16 dials to a host are unanswered, further
//     dials wait (dialer.go; TestAHostThatDropsPackets).
//  6. A distant host leaves its first 16 dials unanswered for a round trip too, and further calls would lose that
//     time. So a dial begins anyway after a tenth of the time that its caller has left, if the host has been silent
//     for less than 250 ms by then (internal/curves/quorum: TestReads, "80 ms away").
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
