// Package hlc provides hybrid logical clocks. Their timestamps take eight bytes, stay close to wall
// time, and respect causality: if one event had seen another, its timestamp is larger. One clock
// never issues the same timestamp twice. See Kulkarni, Demirbas, Madappa, Avva and Leone, "Logical
// physical clocks and consistent snapshots in globally distributed databases", 2014.
//
//	clock, err := hlc.New()
//	sent := clock.Now()                 // for each event and message
//	received, err := peer.Observe(sent) // before the receiver acts on it; later than sent
//
// Most callers need [New], [Clock.Now], [Clock.Observe], [Timestamp.Time] and [WithFloor].
//
// Use it to order versions and transactions, to let the last writer win, for snapshots, and for ids
// that sort by time. Two clocks may issue equal timestamps, so append the id of the host to break
// the tie. To find out whether two events are concurrent, use a [vclock.Clock] of
// github.com/distkit/distkit/vclock instead.
//
// A timestamp from the future would advance the clocks of all hosts that receive it.
// [Clock.Observe] refuses it if it is further ahead than the maximum drift, and changes nothing.
// Within that limit a peer can still advance the time.
//
// A Clock is safe for concurrent use and takes no lock. The encodings are described in
// https://github.com/distkit/distkit/blob/main/docs/formats.md.
package hlc
