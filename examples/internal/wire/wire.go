// Package wire defines the HTTP protocol shared by nodes, clients and admin commands: headers, size
// limits, errors, node state, and the proof that a response came from the intended node.
//
// It is tested through package node, mainly in proof_test.go and api_test.go.
package wire

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/distkit/distkit/ring"
	"github.com/distkit/distkit/vclock"
)

// Headers of requests and answers.
const (
	HeaderFrom      = "X-From"      // the node that sends a message
	HeaderClient    = "X-Client"    // the client; a real service uses the name that it authenticated
	HeaderContext   = "X-Context"   // the versions that the client has seen, as a token
	HeaderVersion   = "X-Version"   // the version of a write: actor and number
	HeaderForwarded = "X-Forwarded" // the node that forwards the request
	HeaderRing      = "X-Ring"      // fingerprint of the ring that the node uses
	HeaderUntouched = "X-Untouched" // "1" where a write failed and changed nothing
)

// RingType is the media type of an encoded ring.
const RingType = "application/octet-stream"

const (
	// MaxBody is the largest size in bytes of a client's request, and of the message that
	// sends a written key to its owners.
	MaxBody = 1 << 20

	// MaxMessage is the largest size of any answer and of any message between nodes. It is
	// larger than MaxBody, because owners that are separated by a network cut can each accept
	// values up to MaxBody. The merged copy has all of them.
	MaxMessage = 16 * MaxBody
)

// FingerprintName returns the fingerprint of r as it stands in the header X-Ring.
func FingerprintName(r *ring.Ring) string { return fmt.Sprintf("%016x", r.Fingerprint()) }

// VersionName returns the version of a write as text, in the form actor:number.
func VersionName(d vclock.Dot) string { return d.ID + ":" + strconv.FormatUint(d.N, 10) }

// ParseVersion undoes VersionName. The empty string gives the zero Dot.
func ParseVersion(s string) (vclock.Dot, error) {
	if s == "" {
		return vclock.Dot{}, nil
	}
	i := strings.LastIndexByte(s, ':')
	if i < 0 {
		return vclock.Dot{}, fmt.Errorf("%s is %q, want actor:number", HeaderVersion, s)
	}
	n, err := strconv.ParseUint(s[i+1:], 10, 64)
	return vclock.Dot{ID: s[:i], N: n}, err
}
