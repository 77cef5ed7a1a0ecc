package tlog

import (
	"fmt"

	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/internal/merklehash"
)

// Appender adds entries to a published log. It keeps only the right edge of the tree, up to
// 256 of the last entries, and those that have not been flushed yet. So it opens a log of
// any length quickly and takes little memory.
//
// [Appender.Append] adds entries, and [Appender.Flush] writes the files that changed. Sign
// and publish a [Checkpoint] only after the files are stored safely. Readers of the
// checkpoint need them, and a log that loses entries of a signed checkpoint cannot
// continue. The program examples/translog shows how a log survives a crash at any moment.
//
// The zero Appender begins a new log. Only one goroutine at a time may use an Appender.
type Appender struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	_       nocopy.Lock
	edge    partialTiles
	bundle  []byte // the last bundle, which is not full
	flushed uint64 // size at the last flush
	full    []file // tiles and bundles that were completed since the last flush
	hasher  *merklehash.Hasher
}

// file is a file to be written.
type file struct {
	path string
	data []byte
}

// OpenAppender returns an Appender that continues a published log. Take size and root from
// the last signed [Checkpoint]; a new log has size 0 and [EmptyRoot]. read and the errors
// are the same as for [OpenTiles]. OpenAppender also reads the last bundle of entries.
func OpenAppender(size uint64, root merkle.Hash, read func(path string) ([]byte, error)) (*Appender, error) {
	t, err := OpenTiles(size, root, read)
	if err != nil {
		return nil, err
	}
	a := &Appender{edge: t.edge, flushed: size}
	if size%TileWidth == 0 {
		return a, nil
	}
	entries, err := t.bundle(size / TileWidth)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		a.bundle, err = AppendEntry(a.bundle, entry)
		if err != nil {
			return nil, err
		}
	}
	return a, nil
}

// Append adds an entry and returns its index. If the entry is longer than [MaxEntrySize],
// it returns merkle.ErrRange and does not add it.
func (a *Appender) Append(entry []byte) (index uint64, err error) {
	a.bundle, err = AppendEntry(a.bundle, entry)
	if err != nil {
		return 0, err
	}
	if a.hasher == nil {
		a.hasher = merklehash.Get()
	}
	index = a.edge.size
	if index%TileWidth == TileWidth-1 {
		a.full = append(a.full, file{Tile{EntriesLevel, index / TileWidth, TileWidth}.Path(), a.bundle})
		a.bundle = nil
	}
	a.edge.append(a.hasher, leafHash(a.hasher, entry), func(level int, index uint64, t tile) {
		a.full = append(a.full, file{Tile{level, index, TileWidth}.Path(), t.appendHashes(nil, TileWidth)})
	})
	return index, nil
}

// Size returns the number of entries.
func (a *Appender) Size() uint64 { return a.edge.size }

// Root returns the root of the whole log.
func (a *Appender) Root() merkle.Hash { return a.edge.frontier().Root() }

// Flush calls write with the path and content of each file that the new entries since the
// last Flush need. These are always new files, because the content of a path never changes.
// Their total size depends on the new entries, not on the length of the log. Entries stay
// in memory until they are flushed, so flush a bulk load every few thousand entries.
//
// If write fails, Flush returns its error, and the next Flush writes all these files
// again.
func (a *Appender) Flush(write func(path string, data []byte) error) error {
	for _, f := range a.full {
		if err := write(f.path, f.data); err != nil {
			return fmt.Errorf("tlog: writing %s: %w", f.path, err)
		}
	}
	for t := range TilesBetween(a.flushed, a.edge.size) {
		if t.Width == TileWidth {
			continue // already written above
		}
		data := a.bundle
		if t.Level != EntriesLevel {
			data = a.edge.tiles[t.Level].appendHashes(nil, t.Width)
		}
		if err := write(t.Path(), data); err != nil {
			return fmt.Errorf("tlog: writing %s: %w", t.Path(), err)
		}
	}
	a.full = nil
	a.flushed = a.edge.size
	return nil
}
