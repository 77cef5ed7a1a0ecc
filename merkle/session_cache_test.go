package merkle_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// cachedRows is enough rows for a session over stripes to record several checkpoints.
const cachedRows = 80_000

// stripes returns 256 evenly spaced ranges that cover half of the ring, like those that two members share.
func stripes(offset uint64) (ranges []merkle.Range) {
	const period = 1 << 56
	for i := range uint64(256) {
		start := offset + i*period
		ranges = append(ranges, merkle.Range{Start: start, End: start + period/2})
	}
	return ranges
}

// divergingPair is two trees, and a model of every position at which they differ.
type divergingPair struct {
	local, remote *merkle.Tree
	diffs         map[uint64]merkle.Diff
}

func newDivergingPair(t *testing.T, rng *rand.Rand, opts ...merkle.TreeOption) *divergingPair {
	tree := newTree(t, opts...)
	for range cachedRows {
		tree.PutHash(rng.Uint64(), rng.Uint64())
	}
	return &divergingPair{local: tree, remote: tree.Snapshot(), diffs: map[uint64]merkle.Diff{}}
}

// diverge adds n differences: new rows on either side, and rows with different versions.
func (p *divergingPair) diverge(rng *rand.Rand, n int) {
	for i := range n {
		d := merkle.Diff{Hash: rng.Uint64(), HasLocal: i%3 != 0, HasRemote: i%3 != 1}
		if d.HasLocal {
			d.Local = rng.Uint64()
			p.local.PutHash(d.Hash, d.Local)
		}
		if d.HasRemote {
			d.Remote = rng.Uint64()
			p.remote.PutHash(d.Hash, d.Remote)
		}
		p.diffs[d.Hash] = d
	}
}

// repair makes the local tree match the remote one at the given positions.
func (p *divergingPair) repair(diffs map[uint64]merkle.Diff) {
	for h, d := range diffs {
		if d.HasRemote {
			p.local.PutHash(h, d.Remote)
		} else {
			p.local.DeleteHash(h)
		}
		delete(p.diffs, h)
	}
}

// rangeRepair is an initiator, with the differences that it should find and has found.
type rangeRepair struct {
	session     *merkle.Session
	response    []byte // the next input, or nil if it was lost
	want, found map[uint64]merkle.Diff
}

func (p *divergingPair) initiate(ranges []merkle.Range) *rangeRepair {
	want := maps.Clone(p.diffs)
	maps.DeleteFunc(want, func(h uint64, _ merkle.Diff) bool {
		return !slices.ContainsFunc(ranges, func(r merkle.Range) bool { return r.Contains(h) })
	})
	session := must(p.local.Initiate(merkle.WithRanges(ranges...)))
	session.SetSalt([8]byte{})
	session.Announce(1)
	return &rangeRepair{session: session, want: want, found: map[uint64]merkle.Diff{}}
}

// nextRequest processes the last response, and returns an empty request once the session is done.
func (r *rangeRepair) nextRequest() ([]byte, error) {
	request, _, err := r.session.Next(nil, r.response)
	for d := range r.session.Diffs() {
		r.found[d.Hash] = d
	}
	return request, err
}

// checkedResponse returns r's response, which must match that of a new responder, whose caches are empty.
func checkedResponse(t *testing.T, r *merkle.Session, snapshot *merkle.Tree, request []byte) []byte {
	t.Helper()
	want, _, err := must(snapshot.Respond()).Next(nil, request)
	require.NoError(t, err)
	got, _, err := r.Next(nil, request)
	require.NoError(t, err)
	require.Equal(t, want, got)
	return got
}

// One responder serves interleaved initiators with equal, similar and different domains. Meanwhile, both
// trees change, responses are lost and old requests arrive again. Each initiator must still find exactly
// the differences in its ranges at the time it started.
func TestResponderWithSeveralDomains(t *testing.T) {
	testkit.NotUnderRace(t)
	shortened := stripes(0)
	shortened[100].End -= 1 << 54
	domains := [][]merkle.Range{stripes(0), stripes(0), shortened, stripes(1 << 54), {{}}}
	for name, opts := range map[string][]merkle.TreeOption{"with sketches": nil, "without sketches": {merkle.WithoutSketches()}} {
		t.Run(name, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(1, 2))
			p := newDivergingPair(t, rng, opts...)
			var requests [][]byte
			for _, differences := range []int{60, 20, 300} {
				p.diverge(rng, differences)
				snapshot, responder := p.remote.Snapshot(), must(p.remote.Respond())
				var active []*rangeRepair
				for _, ranges := range domains {
					active = append(active, p.initiate(ranges))
				}
				for len(active) > 0 {
					i := rng.IntN(len(active))
					r := active[i]
					request, err := r.nextRequest()
					require.NoError(t, err)
					if len(request) == 0 {
						require.Equal(t, r.want, r.found)
						p.repair(r.found)
						active = slices.Delete(active, i, i+1)
						continue
					}
					requests = append(requests, request)
					r.response = checkedResponse(t, responder, snapshot, request)
					switch rng.IntN(5) {
					case 0:
						r.response = nil
					case 1:
						checkedResponse(t, responder, snapshot, requests[rng.IntN(len(requests))])
					case 2:
						p.diverge(rng, 3)
					}
				}
			}
		})
	}
}

// Concurrent sessions share the trees' nodes and the pool of buckets, but none of their other caches.
func TestConcurrentRangeSessions(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	p := newDivergingPair(t, rng)
	p.diverge(rng, 100)
	var wg sync.WaitGroup
	for i := range uint64(4) {
		r, responder := p.initiate(stripes(i<<53)), must(p.remote.Respond())
		wg.Go(func() {
			for request := must(r.nextRequest()); len(request) > 0; request = must(r.nextRequest()) {
				var err error
				r.response, _, err = responder.Next(nil, request)
				assert.NoError(t, err)
			}
			assert.Equal(t, r.want, r.found)
		})
		p.diverge(rng, 10)
	}
	wg.Wait()
}
