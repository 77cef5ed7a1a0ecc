package merkle_test

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A damage is a way in which one replica falls behind. It returns the replica's version of row i of
// n, in ring order. The healthy replica has every row at version current.
type damage func(i, n int) (version uint64)

const (
	missing = iota
	outdated
	current
)

func versionIf(damaged bool, version uint64) uint64 {
	if damaged {
		return version
	}
	return current
}

func refilledTo(percent int) damage {
	return func(i, n int) uint64 { return versionIf(100*i >= percent*n, missing) }
}

func scatteredLoss(rng *rand.Rand, oneIn int) damage {
	return func(int, int) uint64 { return versionIf(rng.IntN(oneIn) == 0, missing) }
}

// damagedRanges divides the rows into equal ranges, and gives count of them the given version.
func damagedRanges(rng *rand.Rand, count, ranges int, version uint64) damage {
	order := rng.Perm(ranges)
	return func(i, n int) uint64 { return versionIf(order[i*ranges/n] < count, version) }
}

func hashedIDs(rng *rand.Rand, n int) []uint64 {
	ids := make([]uint64, n)
	for i := range ids {
		ids[i] = rng.Uint64()
	}
	slices.Sort(ids)
	return ids
}

func sequentialIDs(n int) []uint64 {
	ids := make([]uint64, n)
	for i := range ids {
		ids[i] = uint64(i)
	}
	return ids
}

// damagedPair returns a healthy and a damaged replica of the rows with the given sorted IDs.
func damagedPair(t *testing.T, ids []uint64, d damage) (healthy, damaged *merkle.Tree) {
	healthy, damaged = newTree(t), newTree(t)
	for i, id := range ids {
		healthy.PutHash(id, current)
		if v := d(i, len(ids)); v != missing {
			damaged.PutHash(id, v)
		}
	}
	return healthy, damaged
}

// repairInSessions makes two trees equal, using sessions that are cut off after the given number of
// messages. It returns the differences that they found, and fails the test if one finds none.
func repairInSessions(t *testing.T, a, b *merkle.Tree, messages uint64, opts ...merkle.SessionOption) []merkle.Diff {
	t.Helper()
	return repairDuringWrites(t, a, b, 0, messages, opts...)
}

// repairDuringWrites is like repairInSessions, with the given number of writes in flight during each
// session. They add rows that reach b before the session and a after it, and do not count as found.
func repairDuringWrites(t *testing.T, a, b *merkle.Tree, writes int, messages uint64, opts ...merkle.SessionOption) (found []merkle.Diff) {
	t.Helper()
	rng := rand.New(rand.NewPCG(71, 72))
	for !a.Equal(b) {
		inFlight := hashedIDs(rng, writes)
		for _, id := range inFlight {
			b.PutHash(id, current)
		}
		s, responder := must(a.Initiate(opts...)), must(b.Respond(opts...))
		request, _, err := s.Next(nil, nil)
		for len(request) > 0 && s.Stats().Messages < messages {
			request, _, err = s.Next(nil, mustNext(responder.Next(nil, request)))
		}
		require.NoError(t, err)
		for _, id := range inFlight {
			a.PutHash(id, current)
		}

		diffs := slices.DeleteFunc(slices.Collect(s.Diffs()), func(d merkle.Diff) bool { return slices.Contains(inFlight, d.Hash) })
		require.NotEmpty(t, diffs, "the repair is stuck with %d and %d rows, and %d writes in flight", a.Len(), b.Len(), writes)
		for _, d := range diffs {
			found = append(found, d)
			if d.Local < d.Remote {
				a.PutHash(d.Hash, d.Remote)
			} else {
				b.PutHash(d.Hash, d.Local)
			}
		}
	}
	return found
}

// Real replicas lose rows on one side and in ranges, and their repairs are interrupted.
func TestRepairAgainstReference(t *testing.T) {
	seeds, rows := testkit.Size[uint64](t, 2, 4), testkit.Size(t, 2000, 20_000)
	if testkit.Slow() {
		seeds, rows = 2, 1000
	}
	for name, draw := range map[string]func(*rand.Rand) damage{
		"empty":            func(*rand.Rand) damage { return refilledTo(0) },
		"partly refilled":  func(rng *rand.Rand) damage { return refilledTo(40 + rng.IntN(60)) },
		"one range":        func(rng *rand.Rand) damage { return damagedRanges(rng, 1, 2+rng.IntN(20), missing) },
		"many ranges":      func(rng *rand.Rand) damage { return damagedRanges(rng, 2+rng.IntN(30), 100, missing) },
		"outdated ranges":  func(rng *rand.Rand) damage { return damagedRanges(rng, 1+rng.IntN(5), 10, outdated) },
		"scattered":        func(rng *rand.Rand) damage { return scatteredLoss(rng, 2+rng.IntN(50)) },
		"all rows changed": func(rng *rand.Rand) damage { return damagedRanges(rng, 1, 1, outdated) },
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range testkit.Seeds(t, seeds) {
				rng := rand.New(rand.NewPCG(seed, 61))
				ids := hashedIDs(rng, rows+rng.IntN(rows))
				if seed%2 == 1 {
					ids = sequentialIDs(len(ids))
				}
				healthy, damaged := damagedPair(t, ids, draw(rng))
				size := merkle.WithMaxMessage(1024 << (seed % 3))
				checkRepair(t, damaged, healthy, size)
				checkRepair(t, healthy, damaged, size)
			}
		})
	}
}

// checkRepair checks that both one session and a series of short ones find each difference once,
// even with writes in flight.
func checkRepair(t *testing.T, a, b *merkle.Tree, size merkle.SessionOption) {
	t.Helper()
	want := difference(maps.Collect(a.Walk), maps.Collect(b.Walk))
	for _, c := range []struct {
		messages uint64
		writes   int
	}{{math.MaxUint64, 0}, {200, 0}, {200, 3}} {
		found := repairDuringWrites(t, a.Snapshot(), b.Snapshot(), c.writes, c.messages, size)
		require.Equal(t, len(want), len(found))
		for _, d := range found {
			if d != want[d.Hash] {
				t.Fatalf("found %+v, want %+v", d, want[d.Hash])
			}
		}
	}
}

// Each session must skip the rows that earlier ones copied, or it never reaches the missing ones.
func TestRefillInSessionsOf20Messages(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	rows := testkit.Size(t, 100_000, 1_000_000)
	healthy, wiped := damagedPair(t, sequentialIDs(rows), refilledTo(0))
	assert.Equal(t, rows, len(repairInSessions(t, wiped, healthy, 20)))
}

// A repair can end with a few adjacent rows, slightly more than one sketch decodes.
func TestAdjacentRowsInSessionsOf20Messages(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	rng := rand.New(rand.NewPCG(69, 70))
	ids := hashedIDs(rng, 20_000)
	healthy, _ := damagedPair(t, ids, refilledTo(0))
	for range testkit.Cases(t, testkit.Size(t, 10, 200)) {
		damaged := healthy.Snapshot()
		lost := ids[rng.IntN(len(ids)-60):][:30+rng.IntN(30)]
		for _, id := range lost {
			damaged.DeleteHash(id)
		}
		for _, writes := range []int{0, 1, 3, 20} {
			require.Len(t, repairDuringWrites(t, damaged.Snapshot(), healthy.Snapshot(), writes, 20), len(lost))
		}
	}
}

// Scattered differences must not be mistaken for adjacent ones, which cost more to separate.
func TestScatteredTrafficWithSmallMessages(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	rng := rand.New(rand.NewPCG(73, 74))
	healthy, damaged := damagedPair(t, hashedIDs(rng, 50_000), scatteredLoss(rng, 30))
	_, stats := exchange(t, damaged, healthy, merkle.WithMaxMessage(2<<10))
	assert.LessOrEqual(t, (stats.BytesIn+stats.BytesOut)/stats.Diffs, uint64(65), "bytes per difference")
}

func TestRepairTraffic(t *testing.T) {
	testkit.SkipUnlessLong(t, "its limits are for a million rows")
	testkit.SkipIfShortOrInstrumented(t)
	rng := rand.New(rand.NewPCG(63, 64))
	hashed := hashedIDs(rng, 1_000_000)
	for _, c := range []struct {
		name             string
		ids              []uint64
		damage           damage
		healthyInitiates bool
		maxBytesPerRow   float64
	}{
		{"scattered", hashed, scatteredLoss(rng, 20), false, 3.4},
		{"partly refilled", hashed, refilledTo(75), false, 5},
		{"partly refilled peer", hashed, refilledTo(75), true, 0.24},
		{"newest IDs", sequentialIDs(len(hashed)), refilledTo(95), false, 1.2},
		{"many ranges", hashed, damagedRanges(rng, 256, 2560, missing), false, 9.8},
	} {
		t.Run(c.name, func(t *testing.T) {
			responder, initiator := damagedPair(t, c.ids, c.damage)
			lost := responder.Len() - initiator.Len()
			if c.healthyInitiates {
				initiator, responder = responder, initiator
			}
			_, stats := exchange(t, initiator, responder)
			perRow := float64(stats.BytesIn+stats.BytesOut) / float64(len(c.ids))
			t.Logf("%.2f bytes per row in %d messages", perRow, stats.Messages)
			assert.EqualValues(t, lost, stats.Diffs)
			assert.LessOrEqual(t, perRow, c.maxBytesPerRow)
		})
	}
}

// A single response from a wiped peer reveals that nearly every row differs.
func TestSessionMemoryWithWipedPeer(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const rows = 100_000
	for _, left := range []int{0, 3, 100} {
		healthy, wiped := damagedPair(t, sequentialIDs(rows), damagedRanges(rand.New(rand.NewPCG(65, 66)), 10_000-left, 10_000, missing))
		s, responder := must(healthy.Initiate()), must(wiped.Respond())
		found := 0
		allocated := testkit.AllocatedBytes(func() {
			for request := mustNext(s.Next(nil, nil)); len(request) > 0; {
				request = mustNext(s.Next(nil, mustNext(responder.Next(nil, request))))
				for range s.Diffs() {
					found++
				}
			}
		})
		assert.Equal(t, rows-wiped.Len(), found)
		assert.Less(t, allocated, uint64(1<<20), "%d rows left", wiped.Len())
	}
}

// A full sketch takes two messages of 1 KiB, and the responder's rows change between them.
func TestSmallMessagesDuringWrites(t *testing.T) {
	size := merkle.WithMaxMessage(1 << 10)
	for seed := range testkit.Seeds(t, uint64(40)) {
		rng := rand.New(rand.NewPCG(seed, 67))
		ids := hashedIDs(rng, 500)
		healthy, damaged := damagedPair(t, ids, scatteredLoss(rng, 16))
		want := difference(maps.Collect(damaged.Walk), maps.Collect(healthy.Walk))
		hot := rng.Uint64()
		respond := func() *merkle.Session {
			healthy.PutHash(hot, rng.Uint64())
			return must(healthy.Respond(size))
		}
		got, _ := lossyExchange(t, must(damaged.Initiate(size)), 1<<10, respond, func(int) bool { return false })
		delete(got, hot)
		require.Equal(t, want, got)
	}
}

// Correct responses at first must not let a responder stall for long afterward.
func TestResponderStallsAfterMatchingRows(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	size := merkle.WithMaxMessage(1 << 10)
	healthy, damaged := damagedPair(t, sequentialIDs(100_000), refilledTo(90))
	s, responder := must(damaged.Initiate(size)), must(healthy.Respond(size))
	request, _, err := s.Next(nil, nil)
	for s.Stats().Diffs < 5000 {
		request, _, err = s.Next(nil, mustNext(responder.Next(nil, request)))
		require.NoError(t, err)
	}
	for end := s.Stats().Messages + 2000; err == nil && s.Stats().Messages < end; {
		_, _, err = s.Next(nil, nil)
	}
	assert.ErrorIs(t, err, merkle.ErrLimit)
}
