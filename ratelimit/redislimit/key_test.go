package redislimit

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Distinct keys have distinct names, and a key cannot choose its cluster slot.
func TestKeyNames(t *testing.T) {
	n, err := newNaming("p:")
	require.NoError(t, err)
	for key, want := range map[string]string{
		"alice": "p:alice", "a}b": "p:a}b", "": "p:{}", "{x}y": "p:{7b787d79}", "{": "p:{7b}",
		"7b787d79": "p:7b787d79", "sha256:": "p:sha256:",
	} {
		assert.Equal(t, want, n.name(key))
	}
	long := strings.Repeat("a", maxRawKeyLen)
	assert.Equal(t, "p:"+long, n.name(long))
	assert.Equal(t, fmt.Sprintf("p:{sha256:%x}", sha256.Sum256([]byte(long+"a"))), n.name(long+"a"))
	for _, prefix := range []string{"", "a:", "{tag}:", "x{tag}{", "}"} {
		_, err := newNaming(prefix)
		assert.NoError(t, err, "%q", prefix)
	}
	for _, prefix := range []string{"{", "a{b", "{}", "{}{x}"} {
		_, err := newNaming(prefix)
		assert.ErrorContains(t, err, "{ is allowed only in a hash tag", "%q", prefix)
	}
}
