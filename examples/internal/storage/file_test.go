package storage

import (
	"io/fs"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSyncDir(t *testing.T) {
	dir := t.TempDir()
	assert.NoError(t, SyncDir(dir))
	assert.ErrorIs(t, SyncDir(filepath.Join(dir, "missing")), fs.ErrNotExist)
	if runtime.GOOS == "linux" {
		assert.NoError(t, SyncDir("/proc"), "procfs returns EINVAL")
	}
}
