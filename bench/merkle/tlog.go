package merkle

import (
	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/transparency-dev/merkle/proof"
	"github.com/transparency-dev/merkle/rfc6962"
	"github.com/transparency-dev/merkle/testonly"
	gotlog "golang.org/x/mod/sumdb/tlog"
)

const logEntrySize = 32 // bytes

// hashStore is in-memory hash storage for x/mod's tlog package.
type hashStore []gotlog.Hash

func (s hashStore) ReadHashes(indexes []int64) ([]gotlog.Hash, error) {
	hs := make([]gotlog.Hash, len(indexes))
	for i, at := range indexes {
		hs[i] = s[at]
	}
	return hs, nil
}

func (s *hashStore) add(n int64, entry []byte) {
	*s = append(*s, bar.Must(gotlog.StoredHashes(n, entry, s))...)
}

var appendEntry = bar.Row{Name: "`tlog.Log.Append`", Ours: func() bar.Op {
	l, entry := tlog.NewLog(), make([]byte, logEntrySize)
	return func(i int) uint64 {
		l.Append(putUint64(entry, uint64(i)))
		return 1
	}
}, Peers: bar.Peers{"x/mod": func() bar.Op {
	s, entry := new(hashStore), make([]byte, logEntrySize)
	return func(i int) uint64 {
		s.add(int64(i), putUint64(entry, uint64(i)))
		return 1
	}
}, "transparency-dev": func() bar.Op {
	t, entry := testonly.New(rfc6962.DefaultHasher), make([]byte, logEntrySize)
	return func(i int) uint64 {
		t.AppendData(putUint64(entry, uint64(i)))
		return 1
	}
}}}

func eachEntry(add func(i int64, entry []byte)) {
	entry := make([]byte, logEntrySize)
	for i := range int64(million) {
		add(i, putUint64(entry, uint64(i)))
	}
}

func fullLog() *tlog.Log {
	l := tlog.NewLog()
	eachEntry(func(_ int64, entry []byte) { l.Append(entry) })
	return l
}

var prove = bar.Row{Name: "`tlog.Log.Inclusion`, 1 million entries", Ours: func() bar.Op {
	l := fullLog()
	return func(i int) uint64 { return uint64(bar.Must(l.Inclusion(scatter(i, million), million))[0][0]) }
}, Peers: bar.Peers{"x/mod": func() bar.Op {
	var s hashStore
	eachEntry(s.add)
	return func(i int) uint64 {
		return uint64(bar.Must(gotlog.ProveRecord(million, int64(scatter(i, million)), s))[0][0])
	}
}, "transparency-dev": func() bar.Op {
	t := testonly.New(rfc6962.DefaultHasher)
	eachEntry(func(_ int64, entry []byte) { t.AppendData(entry) })
	return func(i int) uint64 { return uint64(bar.Must(t.InclusionProof(scatter(i, million), million))[0][0]) }
}}}

// verifySetup returns a Setup that verifies 64 inclusion proofs in rotation. Every library gets the
// same proofs, converted to its own hash type.
func verifySetup[H any](convert func(merkle.Hash) H, check func(root merkle.Hash, index uint64, leaf merkle.Hash, path []H) error) bar.Setup {
	return func() bar.Op {
		l := fullLog()
		root, leaves, paths := l.Root(), new([64]merkle.Hash), new([64][]H)
		for i := range paths {
			leaves[i] = bar.Must(l.Leaf(scatter(i, million)))
			for _, h := range bar.Must(l.Inclusion(scatter(i, million), million)) {
				paths[i] = append(paths[i], convert(h))
			}
		}
		return func(i int) uint64 {
			bar.Check(check(root, scatter(i%64, million), leaves[i%64], paths[i%64]))
			return 1
		}
	}
}

var verify = bar.Row{
	Name: "`tlog.VerifyInclusion`, 1 million entries",
	Ours: verifySetup(func(h merkle.Hash) merkle.Hash { return h }, func(root merkle.Hash, i uint64, leaf merkle.Hash, path []merkle.Hash) error {
		return tlog.VerifyInclusion(root, million, i, leaf, path)
	}),
	Peers: bar.Peers{
		"x/mod": verifySetup(func(h merkle.Hash) gotlog.Hash { return gotlog.Hash(h) }, func(root merkle.Hash, i uint64, leaf merkle.Hash, path []gotlog.Hash) error {
			return gotlog.CheckRecord(path, million, gotlog.Hash(root), int64(i), gotlog.Hash(leaf))
		}),
		"transparency-dev": verifySetup(func(h merkle.Hash) []byte { return h[:] }, func(root merkle.Hash, i uint64, leaf merkle.Hash, path [][]byte) error {
			return proof.VerifyInclusion(rfc6962.DefaultHasher, i, million, leaf[:], path, root[:])
		}),
	},
}
