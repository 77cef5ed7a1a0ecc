package gossip_test

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

func TestLargeInputs(t *testing.T)      { testkit.TestLargeInputs(t, largeInputs) }
func BenchmarkLargeInputs(b *testing.B) { testkit.BenchmarkLargeInputs(b, largeInputs) }

// nameFormat formats a number as a length-prefixed node name.
const nameFormat = "\x05%05d"

var largeInputs = []testkit.LargeInput{
	largeMessage("zeros", applyDelta, func(n int) []byte { return rawMessage('e', n, strings.Repeat("\x00", 100*n)) }),
	largeMessage("long name", applyDelta, func(n int) []byte { return rawMessage('e', 1, rawText(strings.Repeat("\xff", 100*n))) }),
	largeMessage("repeated name", answerDigest, func(n int) []byte {
		return rawMessage('d', n, strings.Repeat(rawText(strings.Repeat("\xff", 255))+"\x01\x01\x01sum.", n))
	}),
	largeMessage("new members", applyDelta, func(n int) []byte { return recordsDelta(n, gossip.Member, 1) }),
	largeMessage("observers", applyDelta, func(n int) []byte {
		entry := binary.AppendUvarint([]byte(rawText("b")+rawRecord(gossip.Member, 1)+"\x01\x01"), uint64(n))
		return rawMessage('e', 1, string(entry)+testkit.Numbered(nameFormat, n))
	}),
	largeMessage("contacts", applyDelta, func(n int) []byte {
		return rawMessage('f', 0, testkit.Numbered(nameFormat+"\x01\x00\x00", n))
	}),
	largeMessage("summary", expandSummary, func(n int) []byte { return rawMessage('s', 100*n, strings.Repeat("\x00", 100*n+8)) }),
	withTombstones("digest and tombstones", answerDigest, func(n int) []byte {
		return rawMessage('d', n, testkit.Numbered(nameFormat+"\x00\x01\x01sum.", n))
	}),
	withTombstones("replaced tombstones", applyDelta, func(n int) []byte { return recordsDelta(n, gossip.Left, 2) }),
	withTombstones("returning members", applyDelta, func(n int) []byte { return recordsDelta(n, gossip.Member, 2) }),
}

func applyDelta(tab *gossip.Table, delta []byte) error { return tab.ApplyAt(noon, delta) }

func answerDigest(tab *gossip.Table, digest []byte) error {
	_, err := tab.AppendDelta(nil, digest)
	return err
}

func expandSummary(tab *gossip.Table, summary []byte) error {
	_, _, err := tab.ExpandSummary(nil, summary)
	return err
}

func largeMessage(name string, receive func(*gossip.Table, []byte) error, build func(n int) []byte) testkit.LargeInput {
	return testkit.LargeInput{Name: name, N: 400, Limited: true, Prepare: func(t testing.TB, n int) (int, func() error) {
		tab := newTable(t, "a")
		message := build(n)
		return len(message), func() error { return receive(tab, message) }
	}}
}

// withTombstones is like largeMessage, but the message is valid and the table has n tombstones.
func withTombstones(name string, receive func(*gossip.Table, []byte) error, build func(n int) []byte) testkit.LargeInput {
	return testkit.LargeInput{Name: name, N: 400, Limited: true, Prepare: func(t testing.TB, n int) (int, func() error) {
		tab := newTable(t, "a", gossip.WithAutoLeave(time.Hour))
		require.NoError(t, applyDelta(tab, recordsDelta(n, gossip.Left, 1)))
		require.Equal(t, gossip.Left, tab.State(fmt.Sprintf("%05d", n-1)).Status)
		message := build(n)
		return len(message), func() error {
			require.NoError(t, receive(tab, message))
			return nil
		}
	}}
}

// recordsDelta returns a delta in which n nodes have the same membership record.
func recordsDelta(n int, status gossip.Status, generation byte) []byte {
	var entries strings.Builder
	for i := range n {
		fmt.Fprintf(&entries, nameFormat+"%s\x01\x01\x00", i, rawRecord(status, generation))
	}
	return rawMessage('e', n, entries.String())
}

func rawMessage(kind byte, entries int, body string) []byte {
	head := binary.AppendUvarint([]byte{0xD1, 0x6B, 'g', kind, 0}, uint64(entries))
	return fixChecksum(append(head, body+"checksum"...))
}

func rawRecord(status gossip.Status, generation byte) string {
	return string(binary.LittleEndian.AppendUint64([]byte{byte(status), generation}, math.Float64bits(1))) + rawText("")
}

func rawText(s string) string { return string(binary.AppendUvarint(nil, uint64(len(s)))) + s }
