package hlc_test

import (
	"fmt"
	"time"

	"github.com/distkit/distkit/vclock/hlc"
)

// The receive timestamp is greater than the send timestamp, even though the receiver's wall clock
// is behind.
func ExampleClock() {
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	fast, _ := hlc.New()
	slow, _ := hlc.New()

	sent := fast.NowAt(noon.Add(200 * time.Millisecond))
	received, err := slow.ObserveAt(noon, sent)
	fmt.Println(sent.Time().Format(time.StampMilli), sent.Logical())
	fmt.Println(received.Time().Format(time.StampMilli), received.Logical(), err)

	// A timestamp eight hours ahead is rejected.
	_, err = slow.ObserveAt(noon, hlc.TimestampOf(noon.Add(8*time.Hour), 0))
	fmt.Println(err)
	// Output:
	// Jan  1 12:00:00.200 0
	// Jan  1 12:00:00.200 1 <nil>
	// hlc: timestamp 6475909a91000000 is 8h0m0s ahead, want at most 500ms: vclock: remote clock is too far ahead
}

// Avoid duplicate timestamps after a restart, even if the wall clock moved backward.
func ExampleWithFloor() {
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	c, _ := hlc.New()

	// The persisted floor must stay above every timestamp in use. Saving it periodically is not
	// enough, because the disk can be slow and Observe can advance the clock.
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

// Speed up Now with a coarse time source, such as one updated by a ticker.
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

// Generate time-sortable IDs. The server name is appended because two servers can issue the same
// timestamp.
func ExampleTimestamp_sortableIDs() {
	now := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	clock, err := hlc.New(hlc.WithSource(func() time.Time { return now }))
	if err != nil {
		panic(err)
	}
	id := func(server string) string { return clock.Now().String() + "-" + server }

	first, second := id("eu-1"), id("eu-1")
	now = now.Add(-time.Minute) // the wall clock moves backward
	third := id("eu-1")
	fmt.Println(first, second, third)
	fmt.Println(first < second && second < third)
	// Output:
	// 64752550bf000000-eu-1 64752550bf000001-eu-1 64752550bf000002-eu-1
	// true
}
