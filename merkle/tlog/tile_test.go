package tlog_test

import (
	"fmt"
	"io/fs"
	"slices"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTilePaths(t *testing.T) {
	for path, tile := range map[string]tlog.Tile{
		"tile/0/000":                                   {Width: 256},
		"tile/0/x001/x234/067":                         {Index: 1234067, Width: 256}, // example from the specification
		"tile/1/x001/000.p/9":                          {Level: 1, Index: 1000, Width: 9},
		"tile/63/999.p/255":                            {Level: 63, Index: 999, Width: 255},
		"tile/entries/x012/345":                        {Level: tlog.EntriesLevel, Index: 12_345, Width: 256},
		"tile/entries/000.p/1":                         {Level: tlog.EntriesLevel, Width: 1},
		"tile/0/x018/x446/x744/x073/x709/x551/615.p/7": {Index: 1<<64 - 1, Width: 7},
	} {
		assert.Equal(t, path, tile.Path())
		assert.True(t, fs.ValidPath(path))
		got, err := tlog.ParseTilePath(path)
		require.NoError(t, err)
		assert.Equal(t, tile, got)
	}
	for _, path := range []string{
		"", "tile", "tile/", "tile/0", "tile/0/", "tile/0/0", "tile/0/00", "tile/0/1000", "tile/0/x000/001", "tile/0/001/002", "tile/0/x001", "tile/0/x001/2",
		"tile/00/000", "tile/64/000", "tile/-1/000", "tile/+1/000", "tile/data/000", "tile/0/000.p", "tile/0/000.p/", "tile/0/000.p/0", "tile/0/000.p/256",
		"tile/0/000.p/01", "tile/0/000.p/+1", "tile/0/000/", "/tile/0/000", "tile/0/000.p/1/", "tile/0/../000", "tile/0/x018/x446/x744/x073/x709/x551/616", "checkpoint",
	} {
		_, err := tlog.ParseTilePath(path)
		assert.ErrorIs(t, err, merkle.ErrCorrupt, path)
	}
}

// The expected tiles for 70,000 entries come from the example in c2sp.org/tlog-tiles.
func TestTilesBetween(t *testing.T) {
	count := map[string]int{}
	for tile := range tlog.TilesBetween(0, 70_000) {
		count[fmt.Sprintf("level %d width %d", tile.Level, tile.Width)]++
	}
	assert.Equal(t, map[string]int{
		"level -1 width 256": 273, "level -1 width 112": 1,
		"level 0 width 256": 273, "level 0 width 112": 1,
		"level 1 width 256": 1, "level 1 width 17": 1,
		"level 2 width 1": 1,
	}, count)
	var paths []string
	for tile := range tlog.TilesBetween(255, 257) {
		paths = append(paths, tile.Path())
	}
	assert.Equal(t, []string{"tile/entries/000", "tile/entries/001.p/1", "tile/0/000", "tile/0/001.p/1", "tile/1/000.p/1"}, paths)
	assert.Empty(t, slices.Collect(tlog.TilesBetween(7, 7)))
	assert.Empty(t, slices.Collect(tlog.TilesBetween(8, 7)))
	last := slices.Collect(tlog.TilesBetween(1<<64-2, 1<<64-1))
	assert.Equal(t, []tlog.Tile{{Level: -1, Index: 1<<56 - 1, Width: 255}, {Level: 0, Index: 1<<56 - 1, Width: 255}}, last)
}
