// Package hlc implements hybrid logical clocks. Their 8-byte timestamps stay close to wall time and
// respect causality: if one event happened before another, it has a lower timestamp. A clock never
// issues the same timestamp twice. See Kulkarni, Demirbas, Madappa, Avva and Leone, "Logical
// physical clocks and consistent snapshots in globally distributed databases", 2014.
//
//	clock, err := hlc.New()
//	sent := clock.Now()                 // timestamp each event and message
//	received, err := peer.Observe(sent) // call before processing; received > sent
//
// Most callers need [New], [Clock.Now], [Clock.Observe], [Timestamp.Time] and [WithFloor].
//
// Typical uses are ordering versions and transactions, last-writer-wins conflict resolution,
// snapshots and time-sortable IDs. Different clocks can issue equal timestamps, so break ties by
// host ID. To detect concurrent events, use [vclock.Clock] instead.
//
// A future timestamp advances every clock that observes it, so [Clock.Observe] rejects timestamps
// beyond the maximum drift. Within that limit, a peer can still push the clock forward.
//
// A Clock is lock-free and safe for concurrent use. The encodings are described in
// https://github.com/distkit/distkit/blob/main/docs/formats.md.
package hlc
