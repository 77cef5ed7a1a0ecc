//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package hints

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// On NFS, another host sees only the lock on the file.
func TestLockOnFile(t *testing.T) {
	dir := t.TempDir()
	f, err := os.Create(filepath.Join(dir, "lock"))
	require.NoError(t, err)
	defer f.Close()
	require.NoError(t, syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB))
	_, err = Open(dir)
	require.ErrorIs(t, err, ErrLocked)

	require.NoError(t, syscall.Flock(int(f.Fd()), syscall.LOCK_UN))
	l, err := Open(dir)
	require.NoError(t, err)
	require.ErrorIs(t, syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK)
	require.NoError(t, l.Close())
	require.NoError(t, syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB))
}

func TestLockErrors(t *testing.T) {
	defer func() { flock = syscall.Flock }()
	for name, c := range map[string]struct{ dir, file, want error }{
		"held on SMB":            {nil, syscall.EACCES, ErrLocked},
		"no locks":               {syscall.ENOLCK, syscall.ENOLCK, nil},
		"no locks for directory": {syscall.EACCES, nil, nil},
	} {
		results := []error{c.dir, c.file}
		flock = func(int, int) (err error) {
			err, results = results[0], results[1:]
			return err
		}
		l, err := Open(t.TempDir())
		require.ErrorIs(t, err, c.want, name)
		if err == nil {
			require.NoError(t, l.Close())
		}
	}
}
