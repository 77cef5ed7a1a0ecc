package redislimit

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/distkit/distkit/ratelimit/internal/gate"
)

// maxRawKeyLen is the length in bytes of the longest key that is stored without hashing. Longer
// keys are replaced by their SHA-256, so a Redis key name is at most 540 bytes longer than the
// prefix.
const maxRawKeyLen = 256

// naming maps limiter keys to Redis key names. Distinct keys have distinct names, and a key cannot
// inject a hash tag to choose its cluster slot. (A hash tag is the text in a name's first pair of
// braces. If that text is not empty, Redis hashes it instead of the whole name.)
type naming struct {
	prefix string
	suffix string // separates Slots and Quotas keys from those of a Limiter with the same prefix
	tagged bool   // the prefix contains a hash tag
}

// keyspace is embedded in limiters so that middleware can detect two whose Redis keys would
// collide.
type keyspace = gate.Keyspace

func (n naming) keyspace(owner, client any) keyspace {
	return gate.NewKeyspace(owner, client, n.prefix, n.suffix)
}

// newNaming returns the naming for prefix. It rejects a prefix whose hash tag is empty, or is
// unclosed and could be completed by a key.
func newNaming(prefix string) (naming, error) {
	_, after, open := strings.Cut(prefix, "{")
	tag, _, closed := strings.Cut(after, "}")
	if open && (!closed || tag == "") {
		return naming{}, fmt.Errorf("redislimit: prefix is %.64q, but { is allowed only in a hash tag such as {limits}", prefix)
	}
	return naming{prefix: prefix, tagged: open}, nil
}

// name returns the Redis key name for key, which is normally the prefix, key and suffix
// concatenated. A long key is hashed, and a key that is empty or contains "{" is hex-encoded. Both
// forms are enclosed in braces, which prevents collisions: in any other name, the only "{" after
// the prefix is in the "{}" that starts a suffix.
//
// The name never shares memory with key, because a round trip can outlive its caller.
func (n naming) name(key string) string {
	switch {
	case len(key) > maxRawKeyLen:
		sum := sha256.Sum256([]byte(key))
		return n.prefix + "{sha256:" + hex.EncodeToString(sum[:]) + "}" + n.suffix
	case key == "", strings.Contains(key, "{"):
		return n.prefix + "{" + hex.EncodeToString([]byte(key)) + "}" + n.suffix
	case n.prefix == "" && n.suffix == "": // concatenation would return key itself
		return strings.Clone(key)
	case n.suffix == "":
		return n.prefix + key
	}
	return n.prefix + key + n.suffix
}
