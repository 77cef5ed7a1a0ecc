// Package invariants enables self-checks that are too slow for production. With the invariants
// build tag, the structures of lru and ratelimit validate themselves after each mutation and panic on a
// violation, so a test fails at the operation that caused the corruption.
package invariants

import "fmt"

// Check panics if err, the result of validating a structure of the named type, is not nil. Guard
// calls with [Enabled], so that normal builds omit the validation:
//
//	if invariants.Enabled {
//		invariants.Check("lru.Cache", c.check())
//	}
func Check(typ string, err error) {
	if err != nil {
		panic(fmt.Sprintf("%s breaks an invariant: %v", typ, err))
	}
}
