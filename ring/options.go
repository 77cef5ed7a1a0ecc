package ring

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"

	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/internal/options"
)

// Option sets a parameter of a constructor. Each option lists the types that it applies
// to. Passing it to another constructor is an error.
type Option func(*config)

const (
	setVirtualNodes options.Set = 1 << iota
	setTolerance
	setSecret
	setTokens
	setJumps
	setTableSize
	setPartitions
	setEnvoy
	setEnvoyOrder
	setLibmemcached
	setTwemproxy
	setNginx
	setMinLoad
	setDecodeLimit
)

var optionNames = options.Names{
	"WithVirtualNodes", "WithTolerance", "WithSecret", "WithTokens", "WithJumps", "WithTableSize", "WithPartitions", "WithEnvoyRing",
	"WithEnvoyOrder", "WithLibmemcached", "WithTwemproxy", "WithNginx", "WithMinLoad", "WithDecodeLimit",
}

func optionName(option options.Set) string { return optionNames[bits.TrailingZeros32(uint32(option))] }

type config struct {
	options.Given
	virtual      int // tokens for each unit of weight; 0 only in a zero Ring
	tolerance    float64
	secret       *[16]byte
	tokens       func(dst []uint64, n Node, count int) []uint64
	tableSize    int
	partitions   int
	envoyMinSize int      // minimum_ring_size, from WithEnvoyRing
	envoyMaxSize int      // maximum_ring_size, from WithEnvoyRing
	budget       int      // while decoding: how many tokens the rounds of WithTolerance may place, or 0 for no limit
	order        []string // the IDs in the order in which they were given, with WithEnvoyOrder
	preset       preset
	minLoad      int
	decodeLimit  int // the most tokens that decoding may need, or 0 for no limit
}

const defaultVirtualNodes = 512

// WithVirtualNodes sets the number of tokens for each unit of weight, from 1 to 2^28.
// The default is 512. It applies to Ring.
//
// More tokens make shares more even: with v tokens on each of n equal nodes, shares
// have a relative standard deviation of sqrt((n-1)/(n*v+1)), which is 4.4 % for 512
// tokens and 7.9 % for 160. A token takes 15 to 28 bytes. The time of a lookup does not
// depend on v, as long as the index fits into the CPU's cache.
func WithVirtualNodes(n int) Option {
	return func(c *config) {
		c.Note(setVirtualNodes)
		c.virtual = n
	}
}

// WithTolerance keeps every node's share of the keys within eps of its fair share, 0 <
// eps < 1, by giving nodes more or fewer tokens. It applies to Ring. The ring still
// depends only on its nodes and options, not on the changes that led to it.
//
// Only first owners are balanced: with 30 nodes, 3 zones and 3 copies of each key, the fullest
// node holds 9 % too much. A store with nearly full servers needs a [Table].
//
// The price is that a change may move some keys between nodes that stay: about 0.2 % of
// all keys with eps = 0.05 and 100 nodes. New takes little longer, but Add, Remove and
// Update take as long as New, because they place all nodes again. With [WithTokens], all
// four take about ten times as long. If the ring cannot be balanced that well, for example
// with very few virtual nodes, it uses the best result of 60 rounds.
func WithTolerance(eps float64) Option {
	return func(c *config) {
		c.Note(setTolerance)
		c.tolerance = eps
	}
}

// WithSecret hashes keys and node IDs with SipHash-2-4 under the secret instead of
// XXH64. People who do not know the secret cannot choose keys or node IDs that all
// lead to one node. It applies to Ring, Rendezvous, Maglev and Table, and costs about
// 10 ns for each key. All processes that share the placement need the same secret, and
// encodings do not contain it. A secret seed for XXH64 would not do, because its collisions can be
// found by trying. You can pass a distkit.Secret.
func WithSecret(secret [16]byte) Option {
	return func(c *config) {
		c.Note(setSecret)
		c.secret = &secret
	}
}

// WithTokens takes the tokens from f instead of this package's own sequence: to follow
// the placement of another system ([EnvoyTokens], [KetamaTokens]), or to use tokens of
// your own. It applies to Ring.
//
// f appends the tokens of n to dst and returns the result. count is the number of
// tokens that follows from the node's weight; f may append another number, but at least
// one. The ring sets the low 16 bits of every token, because positions have 48 bits. f
// must depend only on its arguments. The tokens for a smaller count should be a prefix
// of those for a larger one. Otherwise a new weight moves more keys than necessary.
func WithTokens(f func(dst []uint64, n Node, count int) []uint64) Option {
	return func(c *config) {
		c.Note(setTokens)
		c.tokens = f
	}
}

// WithDecodeLimit makes a ring refuse to decode an encoding that needs more than the given number
// of tokens, at least 1, with [ErrIncompatible]. Use it for encodings from others: a token costs
// about 0.1 µs and 30 bytes, and a few bytes can ask for millions; see [Ring.UnmarshalBinary].
// The search of [WithTolerance] may place twice as many. It applies to Ring, and stays in force
// after decoding.
func WithDecodeLimit(tokens int) Option {
	return func(c *config) {
		c.Note(setDecodeLimit)
		c.decodeLimit = tokens
		if tokens < 1 {
			c.Fail("decode limit is %d tokens, want at least 1", tokens)
		}
	}
}

// configure applies opts for a constructor of type typ, which accepts the options in
// allowed.
func configure(typ string, allowed options.Set, opts []Option) (config, error) {
	c := config{virtual: defaultVirtualNodes, tableSize: defaultTableSize, partitions: defaultPartitions}
	if err := options.Apply("ring", typ, &c, &c.Given, optionNames, allowed, opts); err != nil {
		return c, err
	}
	// These options decide the whole placement.
	for _, own := range []options.Set{setEnvoy, setLibmemcached, setTwemproxy, setNginx} {
		for _, other := range []options.Set{setVirtualNodes, setTolerance, setSecret, setTokens, setEnvoy, setLibmemcached, setTwemproxy} {
			if other < own && c.Has(own) && c.Has(other) {
				return c, fmt.Errorf("ring: %s cannot be combined with %s", optionName(other), optionName(own))
			}
		}
	}
	switch {
	case c.Has(setEnvoy):
		c.Note(setTokens)
		c.tokens = EnvoyTokens
	case c.Has(setEnvoyOrder):
		return c, fmt.Errorf("ring: WithEnvoyOrder needs WithEnvoyRing")
	case c.preset != 0:
		c.Note(setTokens)
		c.tokens = c.preset.tokens
	}
	if c.virtual < 1 || c.virtual > maxTokens {
		return c, fmt.Errorf("ring: virtual nodes is %d, want 1 to %d", c.virtual, maxTokens)
	}
	if c.Has(setTolerance) && !(c.tolerance > 0 && c.tolerance < 1) {
		return c, fmt.Errorf("ring: tolerance is %g, want 0 < eps < 1", c.tolerance)
	}
	if c.Has(setTokens) && c.tokens == nil {
		return c, fmt.Errorf("ring: token function is nil")
	}
	if c.partitions < 1 || c.partitions > maxPartitions || c.partitions&(c.partitions-1) != 0 {
		return c, fmt.Errorf("ring: partitions is %d, want a power of two up to %d", c.partitions, maxPartitions)
	}
	return c, nil
}

// hash returns the position of key.
func (c *config) hash(key []byte) uint64 {
	if c.secret != nil {
		return hash64.Sip(c.secret, key)
	}
	if c.preset != 0 {
		return position(c.preset, key)
	}
	return hash64.Bytes(key)
}

// hashString returns the position of a key, or the hash of a node's ID.
func (c *config) hashString(key string) uint64 {
	if c.secret != nil {
		return hash64.SipString(c.secret, key)
	}
	if c.preset != 0 {
		return position(c.preset, key)
	}
	return hash64.String(key)
}

// hashInteger returns the hash of the 8 little-endian bytes of id.
func (c *config) hashInteger(id uint64) uint64 {
	if c.secret == nil && c.preset == 0 {
		return hash64.Integer(id)
	}
	var b [8]byte
	binary.LittleEndian.PutUint64(b[:], id)
	return c.hash(b[:])
}

// count returns the number of tokens for a weight. It returns a float, so that callers
// can refuse absurd weights before they allocate anything.
func (c *config) count(weight float64) float64 {
	return max(1, math.Round(weight*float64(c.virtual)))
}
