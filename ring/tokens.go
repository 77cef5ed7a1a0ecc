package ring

import (
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/hash64"
)

// nodeMask selects the node index in a point. A point packs a token and its node's index into one
// word: the index replaces the token's low 16 bits, which are always ones. Points therefore sort by
// token and then by node, and point|nodeMask recovers the token.
const nodeMask = 1<<16 - 1

const golden = 0x9E3779B97F4A7C15 // SplitMix64 increment: 2^64 / golden ratio

// appendPoints appends count points for node n, whose index is i, to dst. A custom token function
// may produce a different number.
func (c *config) appendPoints(dst []uint64, n Node, i, count int) ([]uint64, error) {
	if !c.Has(setTokens) {
		dst = slices.Grow(dst, count)
		seed := c.hashString(n.ID)
		for k := range count {
			dst = append(dst, defaultPoint(seed, k, i))
		}
		return dst, nil
	}
	if c.tokens == nil {
		return nil, codec.Incompatible("ring", "cannot generate tokens for %.100q because the token function is not serialized; decode into a ring created with WithTokens", n.ID)
	}
	tokens := c.tokens(nil, n, count)
	if len(tokens) == 0 {
		return nil, fmt.Errorf("%w: the token function returned no tokens for %.100q", ErrInvalidNode, n.ID)
	}
	if len(dst)+len(tokens) > maxTokens {
		return nil, fmt.Errorf("%w: more than %d tokens", ErrTooManyNodes, maxTokens)
	}
	dst = slices.Grow(dst, len(tokens))
	for _, t := range tokens {
		dst = append(dst, t&^nodeMask|uint64(i))
	}
	return dst, nil
}

// defaultPoint returns the k-th point of node i under the default token generator, which is
// SplitMix64 seeded with the hash of the node's ID.
func defaultPoint(seed uint64, k, i int) uint64 {
	return hash64.Mix(seed+golden*uint64(k+1), 0)&^nodeMask | uint64(i)
}

// counts returns each node's token count.
func (c *config) counts(nodes []Node) ([]int, error) {
	if c.Has(setEnvoy) {
		return c.envoyCounts(nodes)
	}
	if c.preset != 0 {
		return c.preset.counts(nodes)
	}
	sum := 0.0
	for _, n := range nodes {
		sum += c.tokenCount(n.Weight)
	}
	if sum > maxTokens {
		return nil, fmt.Errorf("%w: %g tokens, want at most %d", ErrTooManyNodes, sum, maxTokens)
	}
	each := make([]int, len(nodes))
	for i, n := range nodes {
		each[i] = int(c.tokenCount(n.Weight))
	}
	return each, nil
}

// points generates counts[i] points for each node i and returns them sorted.
func (c *config) points(nodes []Node, counts []int) ([]uint64, error) {
	s := scratchPool.Get().(*scratch)
	defer scratchPool.Put(s)
	p := s.points[:0]
	if !c.Has(setTokens) { // a custom function may not honor the counts
		total := 0
		for _, n := range counts {
			total += n
		}
		p = slices.Grow(p, total)
	}
	var err error
	for i, n := range nodes {
		if counts[i] == 0 {
			continue
		}
		if p, err = c.appendPoints(p, n, i, counts[i]); err != nil {
			return nil, err
		}
	}
	// Compatibility modes can leave a low-weight node without tokens, but every node must appear in
	// a full preference list. Give such a node a token immediately after the ring's lowest token,
	// where it owns at most 2^-48 of the ring.
	if len(p) > 0 && slices.Contains(counts, 0) {
		token := (slices.Min(p) | nodeMask) + 1
		for i, count := range counts {
			if count == 0 {
				p = append(p, token|uint64(i))
			}
		}
	}
	s.points = p
	return s.sort(p), nil
}

// EnvoyTokens is a [WithTokens] function that generates the tokens used by Envoy's ring_hash and
// gRPC's ring_hash_experimental (gRFC A42). Token i is the XXH64 hash of "ID_i". Those systems
// derive each host's token count from the whole host list, so use [WithEnvoyRing] to match their
// placement.
func EnvoyTokens(dst []uint64, n Node, count int) []uint64 {
	name := append([]byte(n.ID), '_')
	for i := range count {
		dst = append(dst, hash64.Bytes(strconv.AppendInt(name, int64(i), 10)))
	}
	return dst
}

// KetamaTokens is a [WithTokens] function that generates libketama's tokens. The MD5 hash of "ID-k"
// yields the 32-bit points 4k through 4k+3, which become the high halves of the tokens. To look up
// a key's 32-bit point, call OwnerHash(uint64(point) << 32). Ties go to the lowest ID, whereas
// libketama breaks them arbitrarily.
//
// To match a client's placement, use [WithLibmemcached] or [WithTwemproxy] instead.
func KetamaTokens(dst []uint64, n Node, count int) []uint64 {
	name := append([]byte(n.ID), '-')
	var sum [md5.Size]byte
	for i := range count {
		if i%4 == 0 {
			sum = md5.Sum(strconv.AppendInt(name, int64(i/4), 10))
		}
		dst = append(dst, uint64(binary.LittleEndian.Uint32(sum[i%4*4:]))<<32)
	}
	return dst
}
