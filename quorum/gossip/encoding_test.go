package gossip_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

// sample returns a table with every kind of node: healthy members, a departed node, and a member
// with two observers.
func sample(t testing.TB) *gossip.Table {
	a, b := newTable(t, "a"), newTable(t, "b")
	for _, name := range []string{"a", "b", "größe", "x"} {
		require.NoError(t, a.Join(name, 1.5, "zone-1"))
	}
	require.NoError(t, a.Leave("größe"))
	a.TickAt(noon)
	pushPull(t, noon, a, b)
	b.TickAt(noon)
	a.TickAt(noon.Add(20 * time.Second))
	b.TickAt(noon.Add(20 * time.Second))
	pushPull(t, noon.Add(20*time.Second), a, b)
	require.Equal(t, 2, a.StateAt(noon, "x").Observers)
	return a
}

func messages(t testing.TB) (encoding, digest, delta []byte) {
	tab := sample(t)
	encoding, err := tab.MarshalBinary()
	require.NoError(t, err)
	return encoding, tab.AppendDigest(nil), mustDelta(t, tab, new(gossip.Table).AppendDigest(nil))
}

func TestFormats(t *testing.T) {
	encoding, digest, delta := messages(t)
	testkit.Golden(t, "testdata/v0/image.bin", encoding)
	testkit.Golden(t, "testdata/v0/digest.bin", digest)
	testkit.Golden(t, "testdata/v0/delta.bin", delta)
	digest, delta = messagesWithFlags(t)
	testkit.Golden(t, "testdata/v0/digest-marks.bin", digest)
	testkit.Golden(t, "testdata/v0/delta-cluster.bin", delta)
	encoding, digest, delta = messagesWithContacts(t)
	testkit.Golden(t, "testdata/v1/image.bin", encoding)
	testkit.Golden(t, "testdata/v1/digest.bin", digest)
	testkit.Golden(t, "testdata/v1/delta.bin", delta)
}

// messagesWithFlags returns messages from a table that accepts several cluster names and has a
// tombstone.
func messagesWithFlags(t testing.TB) (digest, delta []byte) {
	a := newTable(t, "a", gossip.WithCluster("east", "", "west"), gossip.WithForget(time.Second))
	require.NoError(t, a.Join("a", 1, ""))
	require.NoError(t, a.Join("gone", 1, ""))
	require.NoError(t, a.Leave("gone"))
	a.TickAt(noon)
	a.TickAt(noon.Add(time.Minute))
	return a.AppendDigest(nil), mustDelta(t, a, newTable(t, "b", gossip.WithCluster("east")).AppendDigest(nil))
}

// fixChecksum updates a message's checksum in place, so that decoders go on to validate its
// content.
func fixChecksum(data []byte) []byte {
	body := data[:len(data)-8]
	binary.LittleEndian.PutUint64(data[len(body):], xxhash.Sum64(body))
	return data
}

// TestCorruptMessages truncates messages at every offset and flips bits in every byte, with and
// without fixing the checksum. No decoder may panic, and a rejected message must not change the
// table.
func TestCorruptMessages(t *testing.T) {
	_, digest, delta := messages(t)
	decoders := map[string]func(tab *gossip.Table, data []byte) error{
		"digest": func(tab *gossip.Table, data []byte) error {
			_, err := tab.AppendDelta(nil, data)
			return err
		},
		"delta": func(tab *gossip.Table, data []byte) error { return tab.ApplyAt(noon, data) },
	}
	_, _, contacts := messagesWithContacts(t)
	decoders["contacts"] = decoders["delta"]
	for name, data := range map[string][]byte{"digest": digest, "delta": delta, "contacts": contacts} {
		decode := decoders[name]
		require.NoError(t, decode(newTable(t, "a"), data))
		for cut := range data {
			require.ErrorIs(t, decode(newTable(t, "a"), data[:cut]), gossip.ErrCorrupt)
		}
		require.ErrorIs(t, decode(newTable(t, "a"), append(append([]byte(nil), data...), 0)), gossip.ErrCorrupt)
		for at := range data {
			for _, bit := range []byte{1, 0x80} {
				bad := append([]byte(nil), data...)
				bad[at] ^= bit
				require.ErrorIs(t, decode(newTable(t, "a"), bad), gossip.ErrCorrupt, "%s: byte %d", name, at)
				tab := newTable(t, "a")
				if err := decode(tab, fixChecksum(bad)); err != nil {
					require.Equal(t, gossip.Stats{}, tab.Stats())
				}
			}
		}
		for at := 0; at+9 < len(data)-8; at++ { // inject huge counts and lengths
			bad := append([]byte(nil), data...)
			copy(bad[at:], "\xff\xff\xff\xff\xff\xff\xff\xff\x7f")
			size := testkit.AllocatedBytes(func() { _ = decode(newTable(t, "a"), fixChecksum(bad)) })
			require.Less(t, size, uint64(64<<10), "%s at %d", name, at)
		}
	}
}

func TestUnmarshalCompatibility(t *testing.T) {
	encoding, _, _ := messages(t)
	require.ErrorIs(t, newTable(t, "b").UnmarshalBinary(encoding), gossip.ErrIncompatible)
	require.ErrorIs(t, newTable(t, "a", gossip.WithMaxNodes(3)).UnmarshalBinary(encoding), gossip.ErrIncompatible)
	again := newTable(t, "a", gossip.WithMaxNodes(4))
	require.NoError(t, again.UnmarshalBinary(encoding))
	data, err := again.AppendBinary([]byte("x"))
	require.NoError(t, err)
	require.Equal(t, "x"+string(encoding), string(data), "re-encoding must produce the same bytes")
}

// A zero Table accepts any node's saved table and uses the default options, so it must behave like
// a table that New created without options.
func TestUnmarshalIntoZeroTable(t *testing.T) {
	encoding, _, _ := messages(t)
	made, zero := newTable(t, "a"), new(gossip.Table)
	require.NoError(t, made.UnmarshalBinary(encoding))
	require.NoError(t, zero.UnmarshalBinary(encoding))
	for _, tab := range []*gossip.Table{made, zero} {
		for at := range 60 { // long enough for the default timeouts to mark nodes down
			tab.TickAt(noon.Add(time.Duration(at) * time.Second))
		}
	}
	for _, name := range []string{"a", "b", "größe", "x"} {
		at := noon.Add(time.Minute)
		require.Equal(t, made.StateAt(at, name), zero.StateAt(at, name), name)
	}
	require.Equal(t, made.Stats(), zero.Stats())

	// A saved table with more nodes than the default limit is rejected, leaving both tables
	// unchanged.
	large := []byte("\x01a")
	for i := range 4097 {
		large = append(large, fmt.Sprintf("\x05%05d\x01\x01\x00\x00\x00\x00\x00\x00\xf8\x3f\x00", i)...)
	}
	h := codec.Header{Kind: codec.GossipTable, Params: []uint64{1, 4097}}
	large = codec.AppendSum(append(codec.AppendHeader(nil, h, len(large)), large...), 0)
	require.NoError(t, newTable(t, "a", gossip.WithMaxNodes(4098)).UnmarshalBinary(large))
	before, err := made.MarshalBinary()
	require.NoError(t, err)
	empty := new(gossip.Table)
	for _, tab := range []*gossip.Table{made, empty} {
		require.EqualError(t, tab.UnmarshalBinary(large), "gossip: incompatible: saved table has 4098 nodes, want at most 4096; raise WithMaxNodes")
	}
	after, err := made.MarshalBinary()
	require.NoError(t, err)
	require.Equal(t, before, after)
	_, err = empty.MarshalBinary()
	require.EqualError(t, err, "gossip: cannot encode a zero value; use New", "the table must remain a zero Table")
}

// Nodes that run different releases can exchange messages. A valid message in a newer format must
// be reported as newer rather than corrupt.
func TestNewerMessageVersion(t *testing.T) {
	_, digest, delta := messages(t)
	digest[4], delta[4] = 2, 2
	tab := newTable(t, "a")
	_, err := tab.AppendDelta(nil, digest)
	require.ErrorIs(t, err, gossip.ErrCorrupt, "a checksum mismatch must take precedence over the version")
	_, err = tab.AppendDelta(nil, fixChecksum(digest))
	for _, err := range []error{err, tab.ApplyAt(noon, fixChecksum(delta))} {
		require.EqualError(t, err, "gossip: written by a newer release: message version is 2, but this release reads up to 1")
		require.ErrorIs(t, err, gossip.ErrNewerVersion)
	}
}

// Join and UnmarshalBinary must give the same table in either order.
func TestRestoreAfterJoin(t *testing.T) {
	for name, prepare := range map[string]func(*gossip.Table) error{
		"follower": func(*gossip.Table) error { return nil },
		"member":   func(old *gossip.Table) error { return old.Join("a", 1, "west") },
		"same":     func(old *gossip.Table) error { return old.Join("a", 2, "east") },
		"left":     func(old *gossip.Table) error { return errors.Join(old.Join("a", 1, ""), old.Leave("a")) },
		"removed":  func(old *gossip.Table) error { return errors.Join(old.Join("a", 1, ""), old.Remove("a")) },
	} {
		var tables [3]*gossip.Table
		for i := range tables {
			var err error
			tables[i], err = gossip.New("a")
			require.NoError(t, err)
		}
		old, restoredFirst, joinedFirst := tables[0], tables[1], tables[2]
		require.NoError(t, errors.Join(old.Join("b", 1, ""), prepare(old)))
		saved, err := old.MarshalBinary()
		require.NoError(t, err)

		require.NoError(t, errors.Join(restoredFirst.UnmarshalBinary(saved), joinedFirst.Join("a", 2, "east")))
		errs := []error{restoredFirst.Join("a", 2, "east"), joinedFirst.UnmarshalBinary(saved)}
		if name == "removed" {
			require.ErrorContains(t, errs[0], "removed permanently")
			require.ErrorContains(t, errs[1], "removed permanently")
			continue
		}
		require.NoError(t, errors.Join(errs...), name)
		require.Equal(t, "east", joinedFirst.State("a").Zone, name)
		require.Equal(t, maps.Collect(restoredFirst.All()), maps.Collect(joinedFirst.All()), name)
	}
}
