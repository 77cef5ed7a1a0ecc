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

// Request and response headers.
const (
	HeaderFrom      = "X-From"      // name of the sending node
	HeaderClient    = "X-Client"    // client name; a real service would use an authenticated identity
	HeaderContext   = "X-Context"   // causal context: a token for the versions that the client has seen
	HeaderVersion   = "X-Version"   // version of a write, as actor:counter
	HeaderForwarded = "X-Forwarded" // name of the node that forwarded the request
	HeaderRing      = "X-Ring"      // fingerprint of the responding node's ring
	HeaderUntouched = "X-Untouched" // "1" if a failed write is known to have had no effect
)

// RingType is the media type of an encoded ring.
const RingType = "application/octet-stream"

const (
	// MaxBody is the size limit, in bytes, for a client's request body and for the message that
	// replicates a write to the key's owners.
	MaxBody = 1 << 20

	// MaxMessage is the size limit for any response and any message between nodes. It exceeds
	// MaxBody because owners on different sides of a network partition can each accept a value of
	// up to MaxBody, and the merged copy contains them all.
	MaxMessage = 16 * MaxBody
)

// FingerprintName formats r's fingerprint as it appears in the X-Ring header.
func FingerprintName(r *ring.Ring) string { return fmt.Sprintf("%016x", r.Fingerprint()) }

// VersionName formats a write's version as actor:counter.
func VersionName(d vclock.Dot) string { return d.ID + ":" + strconv.FormatUint(d.N, 10) }

// ParseVersion is the inverse of [VersionName]. It returns the zero Dot for an empty string.
func ParseVersion(s string) (vclock.Dot, error) {
	if s == "" {
		return vclock.Dot{}, nil
	}
	i := strings.LastIndexByte(s, ':')
	n, err := strconv.ParseUint(s[i+1:], 10, 64)
	if i < 0 || err != nil { // err would quote all of the number
		return vclock.Dot{}, fmt.Errorf("%s is %.100q, want actor:number", HeaderVersion, s)
	}
	return vclock.Dot{ID: s[:i], N: n}, nil
}
