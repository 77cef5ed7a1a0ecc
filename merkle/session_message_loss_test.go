package merkle_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/require"
)

// lossyExchange runs the initiator s to completion, calling respond to get a responder for each
// request. Messages in both directions are numbered from 0, and message n is dropped if lost(n) is
// true. It returns the differences and the number of messages sent, and fails the test if a
// difference is reported twice.
func lossyExchange(t *testing.T, s *merkle.Session, maxBytes int, respond func() *merkle.Session, lost func(n int) bool) (map[uint64]merkle.Diff, int) {
	t.Helper()
	found := map[uint64]merkle.Diff{}
	var in []byte
	for n := 0; ; {
		out, done, err := s.Next(nil, in)
		require.NoError(t, err)
		for d := range s.Diffs() {
			if _, ok := found[d.Hash]; ok {
				t.Fatalf("%+v reported twice", d)
			}
			found[d.Hash] = d
		}
		if len(out) == 0 {
			require.True(t, done)
			return found, n
		}
		require.LessOrEqual(t, len(out), maxBytes)
		n++
		in = nil // simulate a timeout unless a response arrives
		if lost(n - 1) {
			continue
		}
		response, _, err := respond().Next(nil, out)
		require.NoError(t, err)
		require.LessOrEqual(t, len(response), maxBytes)
		n++
		if !lost(n - 1) {
			in = response
		}
	}
}

// Calling Next with nil must resume the session after any message is lost, in either direction.
// Successive requests may go to different replicas with the same rows.
func TestMessageLoss(t *testing.T) {
	rng := rand.New(rand.NewPCG(31, 32))
	for _, d := range []int{0, 5, 400} {
		a, b := replicas(rng, distributions["uniform"], 3000, d)
		x, peers := treeOf(t, a), []*merkle.Tree{treeOf(t, b), treeOf(t, b, merkle.WithoutSketches())}
		for _, maxBytes := range []int{1 << 10, 64 << 10} {
			turn := 0
			respond := func() *merkle.Session {
				turn++
				return must(peers[turn%2].Respond(merkle.WithMaxMessage(maxBytes)))
			}
			initiate := func() *merkle.Session { return must(x.Initiate(merkle.WithMaxMessage(maxBytes))) }
			want, total := lossyExchange(t, initiate(), maxBytes, respond, func(int) bool { return false })
			require.Equal(t, difference(a, b), want)
			for k := range min(total, 40) {
				got, n := lossyExchange(t, initiate(), maxBytes, respond, func(n int) bool { return n == k })
				require.Equal(t, want, got, "message %d of %d", k, total)
				require.Equal(t, total+1+(k&1), n, "a loss should repeat only the request and, if sent, its response")
			}
			got, _ := lossyExchange(t, initiate(), maxBytes, respond, func(int) bool { return rng.IntN(3) == 0 })
			require.Equal(t, want, got)
		}
	}
}

// A late duplicate response must either be rejected or leave the result unchanged.
func TestDuplicateResponses(t *testing.T) {
	rng := rand.New(rand.NewPCG(33, 34))
	for range testkit.Cases(t, 30) {
		a, b := replicas(rng, distributions["uniform"], 3000, rng.IntN(500))
		x, y := treeOf(t, a), treeOf(t, b)
		s, r := must(x.Initiate(merkle.WithMaxMessage(4<<10))), must(y.Respond())
		var responses [][]byte
		found := map[uint64]merkle.Diff{}
		var in []byte
		for {
			out, _, err := s.Next(nil, in)
			require.NoError(t, err)
			for len(responses) > 0 && rng.IntN(2) == 0 {
				again, done, err := s.Next(nil, responses[rng.IntN(len(responses))])
				if err != nil {
					require.ErrorIs(t, err, merkle.ErrCorrupt)
					continue
				}
				out = again
				if done {
					break
				}
			}
			for d := range s.Diffs() {
				if _, ok := found[d.Hash]; ok {
					t.Fatalf("%+v reported twice", d)
				}
				found[d.Hash] = d
			}
			if len(out) == 0 {
				break
			}
			in, _, err = r.Next(nil, out)
			require.NoError(t, err)
			responses = append(responses, in)
		}
		require.Equal(t, difference(a, b), found)
	}
}

// Rows that change on the responder during a session may or may not be reported, but all other
// differences must be.
func TestResponderChangesDuringSession(t *testing.T) {
	rng := rand.New(rand.NewPCG(35, 36))
	for range testkit.Cases(t, 8) {
		a, b := replicas(rng, distributions["uniform"], 5000, 600)
		want := difference(a, b)
		x, y := treeOf(t, a), treeOf(t, b)
		changed := map[uint64]bool{}
		respond := func() *merkle.Session {
			s := must(y.Respond(merkle.WithMaxMessage(8 << 10)))
			for range 20 { // not visible to s, which has a snapshot
				h := rng.Uint64()
				y.PutHash(h, 1)
				changed[h] = true
			}
			return s
		}
		s := must(x.Initiate(merkle.WithMaxMessage(8 << 10)))
		got, _ := lossyExchange(t, s, 8<<10, respond, func(int) bool { return false })
		for h := range union(want, got) {
			if !changed[h] && got[h] != want[h] {
				t.Fatalf("%#x is %+v, want %+v", h, got[h], want[h])
			}
		}
	}
}

// At the minimum message size of 1 KiB, sessions support up to 32 ranges, even though the ranges
// then take up much of each request.
func TestMinimumMessageSize(t *testing.T) {
	rng := rand.New(rand.NewPCG(37, 38))
	a, b := replicas(rng, distributions["uniform"], 3000, 1500)
	x, y := treeOf(t, a), treeOf(t, b)
	for _, n := range []int{1, 15, 31, 32} {
		maxBytes := 1 << 10
		rs := make([]merkle.Range, n)
		for i := range rs {
			rs[i].Start = uint64(i) * (math.MaxUint64 / uint64(n))
			rs[i].End = rs[i].Start + math.MaxUint64/uint64(2*n)
		}
		opts := []merkle.SessionOption{merkle.WithRanges(rs...), merkle.WithMaxMessage(maxBytes)}
		want := difference(a, b)
		for h := range want {
			in := false
			for _, r := range rs {
				in = in || r.Contains(h)
			}
			if !in {
				delete(want, h)
			}
		}
		got, _ := lossyExchange(t, must(x.Initiate(opts...)), maxBytes, func() *merkle.Session { return must(y.Respond(opts...)) }, func(int) bool { return false })
		require.Equal(t, want, got)
		// If the two sides have different size limits, the smaller one applies to both.
		got, _ = lossyExchange(t, must(x.Initiate(merkle.WithRanges(rs...))), maxBytes, func() *merkle.Session { return must(y.Respond(opts...)) },
			func(int) bool { return false })
		require.Equal(t, want, got)
		got, _ = lossyExchange(t, must(x.Initiate(opts...)), maxBytes, func() *merkle.Session { return must(y.Respond()) },
			func(int) bool { return false })
		require.Equal(t, want, got)
	}
	rs := make([]merkle.Range, 33)
	for i := range rs {
		rs[i] = merkle.Range{Start: uint64(i) << 40, End: uint64(i)<<40 + 5}
	}
	_, err := x.Initiate(merkle.WithRanges(rs...), merkle.WithMaxMessage(1<<10))
	require.ErrorIs(t, err, merkle.ErrLimit)
	require.EqualError(t, err, fmt.Sprintf("merkle: 33 ranges in messages of 1024 bytes, want at most 32: %v", merkle.ErrLimit))
	_, err = x.Initiate(merkle.WithRanges(rs...))
	require.NoError(t, err)
}
