package gossip_test

import (
	"bytes"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

// withNewerVersion returns an intact copy of a message with an unknown layout version.
func withNewerVersion(message []byte) []byte {
	message = bytes.Clone(message)
	message[4] |= 0x80
	return fixChecksum(message)
}

// FuzzDecode passes arbitrary bytes to the digest and delta decoders, first unchanged and then with
// a valid checksum. The table must remain usable.
func FuzzDecode(f *testing.F) {
	_, digest, delta := messages(f)
	f.Add(digest)
	f.Add(delta)
	digest, delta = messagesWithFlags(f)
	f.Add(digest)
	f.Add(delta)
	_, digest, delta = messagesWithContacts(f)
	f.Add(digest)
	f.Add(delta)
	f.Add(withNewerVersion(digest))
	f.Add(withNewerVersion(delta))
	west := newTable(f, "b", gossip.WithCluster("west"))
	f.Add(west.AppendDigest(nil))
	f.Add(mustDelta(f, west, west.AppendDigest(nil)))
	f.Fuzz(func(t *testing.T, data []byte) {
		for range 2 {
			tab := newTable(t, "a", gossip.WithCluster("east", ""))
			if err := tab.ApplyAt(noon, data); err != nil {
				testkit.CheckDecodeError(t, err)
			}
			if out, err := tab.AppendDelta(nil, data); err != nil {
				testkit.CheckDecodeError(t, err)
			} else {
				require.NoError(t, tab.ApplyAt(noon, out))
			}
			checkTable(t, tab)
			pushPull(t, noon, tab, newTable(t, "b"))
			if len(data) < 8 {
				return
			}
			data = fixChecksum(append([]byte(nil), data...))
		}
	})
}
