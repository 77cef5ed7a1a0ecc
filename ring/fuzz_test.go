package ring_test

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/require"
)

// FuzzChanges applies a random sequence of membership changes and compares the ring with the
// reference.
func FuzzChanges(f *testing.F) {
	f.Add(uint64(1), uint8(3), uint8(4))
	f.Add(uint64(2), uint8(1), uint8(0))
	f.Add(uint64(3), uint8(40), uint8(9))
	f.Fuzz(func(t *testing.T, seed uint64, virtual, changes uint8) {
		rng := rand.New(rand.NewPCG(seed, 12))
		v := 1 + int(virtual%50)
		w := newReference(v, randomNodes(rng, 10, 5)...)
		r := mustNew(t, w.members(), ring.WithVirtualNodes(v))
		for range changes % 10 {
			before, old := w.clone(), r
			r = randomChange(t, rng, w, r)
			checkMoves(t, before, w, old, r, 1+rng.IntN(4))
		}
		checkRing(t, w, r)
		require.Equal(t, ring.Layout(mustNew(t, w.members(), ring.WithVirtualNodes(v))), ring.Layout(r))
	})
}

// FuzzUnmarshal checks that any input that decodes as a Ring re-encodes to the same bytes.
func FuzzUnmarshal(f *testing.F) {
	f.Cleanup(ring.LowerDecodeLimits())
	for _, pair := range encodings(f) {
		testkit.AddEncoding(f, marshal(f, pair[0]))
	}
	f.Add(craft(1, []uint64{1, 0, 0, 1}, encodeNode("a", "", 1), []byte{1, 1, 2, 3, 4, 5, 6}))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		if len(encoded) < 8 {
			return
		}
		// Also try the input with a valid checksum, which the fuzzer would never find on its own.
		body := encoded[:len(encoded)-8]
		for _, data := range [][]byte{bytes.Clone(encoded), withChecksum(body)} {
			var r ring.Ring
			if err := r.UnmarshalBinary(data); err != nil {
				testkit.CheckDecodeError(t, err)
				require.Zero(t, r.Len())
				continue
			}
			data[5] = 0 // clear the optional flags, which the decoder ignores
			require.Equal(t, withChecksum(data[:len(data)-8]), marshal(t, &r))
			if r.Len() > 0 {
				require.Len(t, r.AppendOwnersString(nil, "key", r.Len()), r.Len())
			}
		}
	})
}

// FuzzRebalance rebalances a table through a random sequence of node sets. Each table must have the
// documented properties and move as few replicas as a textbook min-cost flow.
func FuzzRebalance(f *testing.F) {
	f.Add(uint64(1), uint8(3), uint8(4), uint8(2))
	f.Add(uint64(2), uint8(0), uint8(0), uint8(0))
	f.Add(uint64(3), uint8(5), uint8(9), uint8(4))
	f.Fuzz(func(t *testing.T, seed uint64, logPartitions, replicas, zones uint8) {
		rng := rand.New(rand.NewPCG(seed, 21))
		tab := mustTable(t, smallNodes(rng, 8, int(zones%5)), 1+int(replicas%5), ring.WithPartitions(1<<(logPartitions%6)))
		for range 3 {
			next := rebalance(t, tab, smallNodes(rng, 8, int(zones%5)))
			was := replicaSetsOf(tab)
			require.Equal(t, problemOf(next).flowMoves(t, was), replicaSetsOf(next).moves(was))
			tab = next
		}
	})
}

// FuzzUnmarshalTable checks that any input that decodes as a Table re-encodes to the same bytes.
func FuzzUnmarshalTable(f *testing.F) {
	for _, pair := range tableEncodings(f) {
		testkit.AddEncoding(f, marshalTable(f, pair[0]))
	}
	f.Fuzz(func(t *testing.T, encoded []byte) {
		if len(encoded) < 8 {
			return
		}
		var tab ring.Table
		if tab.UnmarshalBinary(encoded) != nil {
			encoded = withChecksum(encoded[:len(encoded)-8])
			if err := tab.UnmarshalBinary(encoded); err != nil {
				testkit.CheckDecodeError(t, err)
				require.Zero(t, tab.Partitions())
				return
			}
		}
		encoded = bytes.Clone(encoded)
		encoded[5] = 0 // clear the optional flags, which the decoder ignores
		require.Equal(t, withChecksum(encoded[:len(encoded)-8]), marshalTable(t, &tab))
		require.Len(t, tab.AppendOwnersString(nil, "key", tab.Len()), tab.Len())
	})
}
