package cms

import (
	"testing"
	"time"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/cms"
)

// For each top key, the count bounds guaranteed by distkit and by datasketches must overlap.
func TestBoundsAgreeWithDatasketches(t *testing.T) {
	ours, theirs := bar.Must(cms.NewTopK(k)), newItemsSketch()
	keys := stream()
	for i := range streamLen {
		ours.AddString(keys.String(i))
		if err := theirs.Update(keys.String(i)); err != nil {
			t.Fatal(err)
		}
	}
	for it := range ours.Items() {
		low, err := theirs.GetLowerBound(it.Key)
		if err != nil {
			t.Fatal(err)
		}
		high, err := theirs.GetUpperBound(it.Key)
		if err != nil {
			t.Fatal(err)
		}
		if uint64(low) > it.Count || uint64(high) < it.Count-it.Error {
			t.Errorf("%s: distkit bounds [%d, %d] do not overlap datasketches bounds [%d, %d]", it.Key, it.Count-it.Error, it.Count, low, high)
		}
	}
}

// Both sides of the TopKWindow row must cover the same events, so their bounds must overlap.
func TestWindowAgreesWithRotatedSketches(t *testing.T) {
	ours, theirs := bar.Must(cms.NewTopKWindow(k, window)), newRotatedSketches()
	keys, clock := stream(), new(eventClock)
	var now time.Time
	for i := range streamLen {
		now = clock.next()
		ours.AddStringAt(now, keys.String(i))
		theirs.add(now, keys.String(i))
	}
	top := ours.SnapshotAt(now)
	var total int64
	for _, s := range theirs.sketches {
		total += s.GetStreamLength()
	}
	if top.Total() != uint64(total) {
		t.Errorf("distkit covers %d events, and datasketches %d", top.Total(), total)
	}
	for it := range top.Items() {
		var low, high int64
		for _, s := range theirs.sketches {
			low += bar.Must(s.GetLowerBound(it.Key))
			high += bar.Must(s.GetUpperBound(it.Key))
		}
		if uint64(low) > it.Count || uint64(high) < it.Count-it.Error {
			t.Errorf("%s: distkit bounds [%d, %d] do not overlap datasketches bounds [%d, %d]", it.Key, it.Count-it.Error, it.Count, low, high)
		}
	}
}
