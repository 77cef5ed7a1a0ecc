package gate

import (
	"fmt"
	"slices"

	"github.com/distkit/distkit/ratelimit"
)

// Keyspace identifies where a limiter stores its keys, so that CheckKeys can detect collisions.
// Limiters in other modules embed it, which makes it available to this package without adding an
// exported method to them. The zero Keyspace never collides.
type Keyspace struct {
	owner any
	namespace
}

// namespace is the set of keys in one store that have a given prefix and suffix. A store is
// identified by its client.
type namespace struct {
	store          any
	prefix, suffix string
}

// NewKeyspace returns a limiter's Keyspace. owner is the limiter, and store is its store client.
func NewKeyspace(owner, store any, prefix, suffix string) Keyspace {
	return Keyspace{owner, namespace{store, prefix, suffix}}
}

// stored is called through an interface assertion in namespaceOf.
func (k Keyspace) stored() Keyspace { return k }

// CheckKeys returns an error if two different limiters would overwrite each other's stored state.
// The error has no package prefix.
func CheckKeys(limiters ...ratelimit.Decider) error {
	for i, a := range limiters {
		for _, b := range limiters[:i] {
			if err := checkPair(a, b); err != nil {
				return err
			}
		}
	}
	return nil
}

// CheckRules is like CheckKeys, for the rules of one middleware. Rules may share
// state if their limits are equal. Limiters with per-key or unknown limits are not checked.
func CheckRules(limiters ...ratelimit.Decider) error {
	for i, a := range limiters {
		for _, b := range limiters[:i] {
			if limitsOf(a) == nil || limitsOf(b) == nil || slices.Equal(limitsOf(a), limitsOf(b)) {
				continue
			}
			if err := checkPair(a, b); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkPair(a, b ratelimit.Decider) error {
	x, y := namespaceOf(a), namespaceOf(b)
	if x.store == nil || Same(a, b) || !Same(x.store, y.store) || x != y {
		return nil
	}
	return fmt.Errorf("a %T and a %T share their keys under the prefix %q; give each limiter a different WithPrefix", b, a, x.prefix)
}

// namespaceOf returns a limiter's namespace. It returns the zero namespace if the limiter keeps
// nothing in an external store, or if it is a wrapper that embeds another limiter, since a wrapper
// may rewrite the keys.
func namespaceOf(d ratelimit.Decider) namespace {
	k, ok := d.(interface{ stored() Keyspace })
	if !ok || !Same(d, k.stored().owner) || slices.Equal(limitsOf(d), []ratelimit.Limit{ratelimit.Unlimited}) {
		return namespace{}
	}
	return k.stored().namespace
}

// limitsOf returns a limiter's limits, or nil if they are unknown or vary by key.
func limitsOf(d ratelimit.Decider) []ratelimit.Limit {
	if p, ok := d.(ratelimit.Policies); ok {
		return p.Limits()
	}
	return nil
}
