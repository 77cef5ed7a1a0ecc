// Package recheck verifies keys that a store's LoadAll may have wrongly reported as missing. Caching
// such a key as absent would hide its row, and let Update overwrite it.
//
// Two kinds of result are in doubt:
//
//   - ErrNotFound for the whole batch. It can mean that no key exists, or that a loop over Load
//     stopped at the first missing one.
//   - A row under the database's spelling of a key, such as a lowercase UUID or a padded CHAR column.
//
// In both cases, the store's Load method decides.
package recheck

// Keys passes load the doubtful keys of a batch, starting with the first and last. If load reports that
// both are missing, Keys returns the others unchecked, because loading many absent keys one at a time
// would time out.
func Keys[T any](keys []T, load func([]T) (allMissing bool)) (unchecked []T) {
	if last := len(keys) - 1; last > 1 {
		ends := []T{keys[0], keys[last]}
		keys = keys[1:last]
		if load(ends) {
			return keys
		}
	}
	if len(keys) > 0 {
		load(keys)
	}
	return nil
}
