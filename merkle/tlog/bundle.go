package tlog

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/merkle"
)

// MaxEntrySize is the maximum length of a published entry in bytes, because the layout
// stores the length in 16 bits. For larger data, use hashes as entries.
const MaxEntrySize = math.MaxUint16

// AppendEntry appends entry to bundle with a two-byte big-endian length prefix. A bundle is a file
// holding up to 256 entries of a published log. AppendEntry returns [merkle.ErrRange] if the entry
// is longer than [MaxEntrySize].
func AppendEntry(bundle, entry []byte) ([]byte, error) {
	if err := checkEntry(entry); err != nil {
		return bundle, err
	}
	bundle = binary.BigEndian.AppendUint16(bundle, uint16(len(entry)))
	return append(bundle, entry...), nil
}

func checkEntry(entry []byte) error {
	if len(entry) > MaxEntrySize {
		return fmt.Errorf("tlog: entry has %d bytes, want at most %d: %w", len(entry), MaxEntrySize, merkle.ErrRange)
	}
	return nil
}

// ParseBundle returns the entries in bundle as subslices of it. It returns [merkle.ErrCorrupt] if
// the last entry is truncated or there are more than 256.
func ParseBundle(bundle []byte) ([][]byte, error) {
	var entries [][]byte
	for rest := bundle; len(rest) > 0; {
		if len(entries) == TileWidth {
			return nil, codec.CorruptIn("tlog", "bundle has more than %d entries", TileWidth)
		}
		if len(rest) < 2 {
			return nil, codec.CorruptIn("tlog", "bundle is truncated in the length prefix of entry %d", len(entries))
		}
		size := int(binary.BigEndian.Uint16(rest))
		rest = rest[2:]
		if len(rest) < size {
			return nil, codec.CorruptIn("tlog", "bundle has %d bytes of entry %d, want %d", len(rest), len(entries), size)
		}
		entries = append(entries, rest[:size:size])
		rest = rest[size:]
	}
	return entries, nil
}
