// Package shiviz writes, parses and checks vector clock logs in the format used by the ShiViz
// visualizer.
//
//	p, err := shiviz.NewProcess("a")
//	w := shiviz.New(file, p)
//	w.Local("started")
//
// Most callers need the following:
//
//   - [Process] maintains one host's vector clock.
//   - [Writer] logs a Process's events, and provides a [log/slog.Handler].
//   - [Parse] streams events from a log in this package's format. [ParseExecutions] reads any
//     ShiViz log, including custom formats and files with multiple executions.
//   - [Check] reports the first event with an inconsistent clock.
//   - [Concurrent] finds pairs of concurrent events, such as lost updates to a key.
//
// Use it to debug protocols, or to assert in tests that a run is consistent and that one write
// happened before another. It is not suitable for production tracing, because it logs every event
// with a full clock.
//
// Process and Writer are safe for concurrent use. Each event is a single Write call, so multiple
// Writers can share an [io.Writer] that is itself safe for concurrent use.
//
// Check verifies that a log is consistent, not that it is authentic. Parse limits line length and
// clock size, while ParseExecutions holds the entire log in memory. The format is described in
// https://github.com/distkit/distkit/blob/main/docs/formats.md.
package shiviz
