package tlog

import (
	"fmt"
	"iter"
	"strconv"
	"strings"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/merkle"
)

const (
	// TileWidth is the number of hashes in a full tile, and the number of entries in a full
	// bundle.
	TileWidth = tileLeaves

	// EntriesLevel is the [Tile.Level] of an entry bundle.
	EntriesLevel = -1

	// maxTileLevel is the highest level that tlog-tiles allows in a path.
	maxTileLevel = 63
)

// Tile identifies a file in the c2sp.org/tlog-tiles layout. The file holds either up to 256
// consecutive 32-byte hashes from one tree level, or up to 256 consecutive entries.
type Tile struct {
	// Level is 0 for a tile of leaf hashes. A hash on level l+1 is the root of a full tile on level
	// l. Entry bundles use [EntriesLevel].
	Level int
	// Index is the tile's zero-based position within its level.
	Index uint64
	// Width is the number of hashes or entries: [TileWidth], or less in the last tile
	// of a level.
	Width int
}

// Path returns the tile's path relative to the log's base URL, such as tile/0/x001/x234/067 or
// tile/entries/000.p/17. It is a valid io/fs path.
func (t Tile) Path() string {
	var b strings.Builder
	b.WriteString("tile/")
	if t.Level == EntriesLevel {
		b.WriteString("entries/")
	} else {
		b.WriteString(strconv.Itoa(t.Level) + "/")
	}
	groups := 1
	for n := t.Index; n >= 1000; n /= 1000 {
		groups++
	}
	for group := groups - 1; group >= 0; group-- {
		n := t.Index
		for range group {
			n /= 1000
		}
		if group > 0 {
			fmt.Fprintf(&b, "x%03d/", n%1000)
		} else {
			fmt.Fprintf(&b, "%03d", n%1000)
		}
	}
	if t.Width != TileWidth {
		b.WriteString(".p/" + strconv.Itoa(t.Width))
	}
	return b.String()
}

// ParseTilePath is the inverse of [Tile.Path]. It returns [merkle.ErrCorrupt] for an invalid path.
func ParseTilePath(path string) (Tile, error) {
	t, ok := parseTilePath(path)
	if !ok || t.Path() != path { // reject noncanonical paths
		return Tile{}, codec.CorruptIn("tlog", "%.100q is not the path of a tile, such as tile/0/x001/067.p/8", path)
	}
	return t, nil
}

func parseTilePath(path string) (t Tile, ok bool) {
	rest, ok := strings.CutPrefix(path, "tile/")
	if !ok {
		return t, false
	}
	level, rest, _ := strings.Cut(rest, "/")
	rest, width, partial := strings.Cut(rest, ".p/")
	var err error
	t.Level, t.Width = EntriesLevel, TileWidth
	if level != "entries" {
		t.Level, err = strconv.Atoi(level)
		if err != nil || t.Level < 0 || t.Level > maxTileLevel {
			return t, false
		}
	}
	if partial {
		t.Width, err = strconv.Atoi(width)
		if err != nil || t.Width < 1 || t.Width >= TileWidth {
			return t, false
		}
	}
	t.Index, err = strconv.ParseUint(strings.NewReplacer("/", "", "x", "").Replace(rest), 10, 64)
	return t, err == nil
}

// TilesBetween yields the tiles to write when a log grows from oldSize to newSize: the new full
// tiles, plus the trailing partial tile of each level that grew. Entry bundles come first, followed
// by the levels from 0 up. It yields nothing if newSize <= oldSize.
func TilesBetween(oldSize, newSize uint64) iter.Seq[Tile] {
	return func(yield func(Tile) bool) {
		for level := EntriesLevel; level < numTables; level++ {
			for t := range tilesOf(level, oldSize, newSize) {
				if !yield(t) {
					return
				}
			}
		}
	}
}

// tilesOf is like [TilesBetween] for a single tile level.
func tilesOf(level int, oldSize, newSize uint64) iter.Seq[Tile] {
	shift := tileLevels * max(level, 0)
	before, after := oldSize>>shift, newSize>>shift
	return func(yield func(Tile) bool) {
		if before >= after {
			return
		}
		for i := before / TileWidth; i <= (after-1)/TileWidth; i++ {
			if !yield(Tile{level, i, int(min(TileWidth, after-i*TileWidth))}) {
				return
			}
		}
	}
}

// Tile returns the contents of tile t as concatenated hashes. Use it to publish an in-memory log;
// otherwise use an [Appender]. It returns [merkle.ErrRange] if t extends past the log or is an
// entry bundle, since a Log does not store entries.
func (l *Log) Tile(t Tile) ([]byte, error) {
	v := l.view()
	return v.Tile(t)
}

// Tile returns the contents of tile t. See [Log.Tile].
func (v *View) Tile(t Tile) ([]byte, error) {
	if t.Level < 0 || t.Level >= numTables || t.Width < 1 || t.Width > TileWidth {
		return nil, outOfRange("tile has level %d and width %d, want levels 0 to %d and widths 1 to %d", t.Level, t.Width, numTables-1, TileWidth)
	}
	level := t.Level * tileLevels
	if nodes := v.size >> level; t.Index > nodes/TileWidth || t.Index*TileWidth+uint64(t.Width) > nodes {
		return nil, outOfRange("tile %s does not exist in a log of %d entries", t.Path(), v.size)
	}
	data := make([]byte, 0, t.Width*merkle.HashSize)
	for i := range uint64(t.Width) {
		data = append(data, v.s.node(level, t.Index*TileWidth+i)[:]...)
	}
	return data, nil
}
