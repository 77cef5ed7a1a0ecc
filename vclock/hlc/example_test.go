package hlc_test

import (
	"fmt"
	"time"

	"github.com/distkit/distkit/vclock/hlc"
)

// A host whose clock is fast sends a message to one whose clock is slow. The timestamp of the
// arrival is still larger than that of the sending.
func ExampleClock() {
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	fast, _ := hlc.New()
	slow, _ := hlc.New()

	sent := fast.NowAt(noon.Add(200 * time.Millisecond))
	received, err := slow.ObserveAt(noon, sent)
	fmt.Println(sent.Time().Format(time.StampMilli), sent.Logical())
	fmt.Println(received.Time().Format(time.StampMilli), received.Logical(), err)

	// A difference of eight hours is refused.
	_, err = slow.ObserveAt(noon, hlc.TimestampOf(noon.Add(8*time.Hour), 0))
	fmt.Println(err)
	// Output:
	// Jan  1 12:00:00.200 0
	// Jan  1 12:00:00.200 1 <nil>
	// hlc: timestamp 6475909a91000000 is 8h0m0s ahead, want at most 500ms: vclock: remote clock is too far ahead
}

// After a restart, no timestamp is issued twice, even if the wall clock went back.
func ExampleWithFloor() {
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	c, _ := hlc.New()

	// The floor on disk stays above every timestamp in use. A floor that a ticker writes would not, because
	// the disk may be slow, and Observe may advance the clock.
	var floor hlc.Timestamp
	beforeUse := func(ts hlc.Timestamp) { // call it under a lock
		if ts >= floor {
			floor = hlc.TimestampOf(ts.Time().Add(time.Second), 0) // sync it to disk; if that fails, do not use ts
		}
	}
	beforeUse(c.NowAt(noon))

	c, _ = hlc.New(hlc.WithFloor(floor))
	fmt.Println(c.NowAt(noon.Add(-time.Hour)).Time().Format(time.TimeOnly))
	// Output:
	// 12:00:01
}

// The source returns a coarse time, which a ticker could update. This makes Now cheaper.
func ExampleOption() {
	coarse := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	c, err := hlc.New(hlc.WithSource(func() time.Time { return coarse }), hlc.WithMaxDrift(time.Second))
	fmt.Println(c.Now().Logical(), c.Now().Logical(), c.Now().Logical(), err)
	// Output:
	// 0 1 2 <nil>
}

func ExampleTimestamp() {
	a := hlc.TimestampOf(time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC), 0)
	b := a + 1
	fmt.Println(a, a.Time(), a.Logical())
	fmt.Println(b, b.Logical(), a < b, a.String() < b.String())
	// Output:
	// 64752550bf000000 2026-01-01 12:00:00 +0000 UTC 0
	// 64752550bf000001 1 true true
}

// Make ids that sort by the time at which they were made. They consist of a timestamp and the
// name of the server, because two servers may issue the same timestamp.
func ExampleTimestamp_sortableIDs() {
	now := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	clock, err := hlc.New(hlc.WithSource(func() time.Time { return now }))
	if err != nil {
		panic(err)
	}
	id := func(server string) string { return clock.Now().String() + "-" + server }

	first, second := id("eu-1"), id("eu-1")
	now = now.Add(-time.Minute) // somebody sets the wall clock back
	third := id("eu-1")
	fmt.Println(first, second, third)
	fmt.Println(first < second && second < third)
	// Output:
	// 64752550bf000000-eu-1 64752550bf000001-eu-1 64752550bf000002-eu-1
	// true
}
