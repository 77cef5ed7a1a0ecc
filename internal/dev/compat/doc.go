// Package compat tests that the current code can decode everything that past releases stored, and
// returns the same query results from it. The releases are listed in .ci/releases.
//
// # Changing what is stored or sent
//
// Everything that any release stored must open, whole, in every later one. A new layout therefore needs
// a new version number, a reader for the old one, and a test with old bytes. The golden files in each
// package's testdata/v0 and testdata/v1 never change. Rollback is not promised.
//
// If a change stores or sends anything new, even through Redis, add a case for it in the same change,
// because later releases test against this release's own copy of the cases. Package upgrade runs the
// latest release and the current code together.
//
// Lua scripts can change freely, but both versions share keys during a rolling upgrade. After editing a
// script, update its hash in its package's script_pins_test.go, and run the latest release and the new
// code on one key. Write an upgrade step too, because some Redis proxies allow scripts by hash.
//
// # Release data
//
// The directory testdata/release holds encodings of every serializable type in each of its
// representations (.bin), and the first release's query results for them (.txt). The directory
// release-2 holds the files that the second release added or writes differently, and so on. These
// files never change.
//
// Each release generates its own files by running its own copy of this package's tests on each
// subject (a value under test). After adding a release, run this command to generate its files:
//
//	DISTKIT_SLOW_TESTS=1 go test ./internal/dev/compat/upgrade -run Wrote -args -add
//
// # Intentional changes
//
// If the current code deliberately returns different results or writes a new layout, put the new
// file in testdata/unreleased under the same name, and explain why in the commit message. This
// command writes both files for one subject:
//
//	go test ./internal/dev/compat -run TestWrite/ring/ring-zones -args -compat.write=testdata/unreleased
//
// Delete either file if it is unchanged. The released encodings must still decode. If the latest release
// cannot decode the new layout, write an upgrade step, and add the subject to newFormats in package upgrade.
package compat
