package node

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A node starts although its members cannot be written, because the disk is full. They are
// stored already.
func TestMembersAreOnlyReadAtTheStart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "members")
	nodes := []ring.Node{{ID: "a", Weight: 1, Zone: "x"}, {ID: "b", Weight: 1, Zone: "y"}}
	_, err := openMembership("a", path, nodes, nil, time.Second, Platform{}.withDefaults(time.Second))
	require.NoError(t, err)
	require.NoError(t, os.Mkdir(path+".tmp", 0o700)) // no file can be written there
	m, err := openMembership("a", path, nil, nil, time.Second, Platform{}.withDefaults(time.Second))
	require.NoError(t, err)
	assert.Equal(t, 2, m.Ring().Len())
}
