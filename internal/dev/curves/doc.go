// Package curves load-tests distkit against baseline implementations, from 0.5x to 4x the capacity
// of the underlying dependency. The scenarios are the tests in its subdirectories, and
// docs/overload.md presents the results.
//
//	go test ./internal/dev/curves/...                              # CI's points, except the expensive ones
//	DISTKIT_LONG_TESTS=1 go test ./internal/dev/curves/...         # all of CI's points
//	go test ./internal/dev/curves/... -v -timeout 2h -whole        # all points, plus the latest release
//	go test ./internal/dev/curves/... -timeout 2h -update          # update the stored results
//	go test ./internal/dev/curves/... -timeout 2h -whole -update   # also redraw the plots
//
// Load is open-loop: requests arrive on schedule whether or not earlier ones have completed. A
// closed loop of workers would slow down with the system and hide a collapse. Every data point must
// satisfy these rules:
//
//  1. Below capacity, distkit serves every request that the baseline serves.
//  2. Above capacity, goodput is at least 90% of the baseline's, or of the configured limit.
//  3. Latency and in-flight work do not grow during sustained overload. Latency, in-flight work
//     and calls per request stay within 3x the baseline.
//  4. The system recovers soon after the overload ends.
//  5. Healthy neighbors are unaffected.
//
// A curve that cannot satisfy a rule declares an [Exception] with the reason and a looser bound.
//
// The rules alone would miss regressions such as a doubling of calls. Results for the points run in
// CI are therefore stored in testdata, and a change of more than 20% in either direction fails. To
// accept a change, run with -update and commit the file with the code, so that the diff shows its
// effect under load.
//
// With -whole, each test also runs in the latest release, or the commit given by -release. That commit uses
// its own copy of the scenario, so the results are comparable only if the scenario has not changed.
package curves
