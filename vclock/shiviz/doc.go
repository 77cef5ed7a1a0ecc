// Package shiviz records executions of distributed programs with vector clocks, in the log format
// of the visualizer ShiViz, and checks such logs.
//
//	p, err := shiviz.NewProcess("a")
//	w := shiviz.New(file, p)
//	w.Local("started")
//
// Most callers need these names:
//
//   - [Process] keeps the vector clock of one host.
//   - [Writer] writes the events of a Process to a log. Its Handler is a [log/slog.Handler].
//   - [Parse] reads a log of this format while it grows. [ParseExecutions] reads every log that
//     ShiViz reads, with its parser expression and with several executions in one file.
//   - [Check] reports the first event that cannot have happened as recorded.
//   - [Concurrent] yields the pairs of events that happened independently of each other. Among the
//     writes of one key, these pairs are the lost updates.
//
// Use it to see what a protocol did. In tests, read the log of a run, assert that it is consistent,
// and assert that one write had seen another. Do not use it for tracing in production, because a
// log contains every event, and every event contains a whole clock.
//
// A Process and a Writer are safe for concurrent use. Several writers, of one process or of many,
// may share an [io.Writer] if that is safe for concurrent use: every event is one call of Write.
//
// A log from an untrusted source may claim anything. Check finds what is impossible, but not what
// is untrue. Parse limits the length of lines and the size of clocks; ParseExecutions holds the
// whole log in memory. The log is described in
// https://github.com/distkit/distkit/blob/main/docs/formats.md.
package shiviz
