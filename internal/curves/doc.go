// Package curves compares a program that uses distkit with plain code, from half the capacity of its
// dependency to four times that. The scenarios are the tests in the folders below this one, and
// docs/overload.md shows their results.
//
//	go test ./internal/curves/...                              # the points of the gate
//	go test ./internal/curves/... -v -timeout 2h -whole        # all points, beside the last release
//	go test ./internal/curves/... -timeout 2h -update          # accepts changes of the stored points
//	go test ./internal/curves/... -timeout 2h -whole -update   # also draws the figures
//
// Requests arrive on a schedule, whether or not earlier ones were answered, because a loop of
// workers slows down with the system and hides a collapse. At each point, these rules must hold:
//
//  1. Below the capacity, nothing fails that plain code serves.
//  2. Above it, goodput is at least nine tenths of that of plain code, or of distkit's own limit.
//  3. Waiting times and work in progress do not grow while the overload lasts. They and the calls
//     for each request are at most three times those of plain code.
//  4. Soon after the overload, all is as before.
//  5. A healthy neighbor is not harmed.
//
// Where a rule cannot hold, the curve has an [Exception], which gives the reason and a looser bound.
//
// The rules allow much that is worse than today, such as twice the calls. So the figures of each point of
// the gate are also stored in testdata, and a change of more than a fifth fails, in either direction. If
// you want the change, run the test with -update and commit the file with the code. Reviewers then see
// in the diff what the commit does under load.
//
// With -whole the same tests are also built with the last release, or with the commit that -release
// names. A file that uses newer names needs the line "//go:build !release".
package curves
