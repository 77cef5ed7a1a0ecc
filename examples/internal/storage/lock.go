package storage

import (
	"errors"
	"io"
	"os"
)

// LockDir creates dir if necessary, and locks it until the result is closed or the process exits.
// It returns an error if dir is already locked. Locking requires Linux, macOS or a BSD, and a file
// system that supports flock. Elsewhere, LockDir only creates the directory.
func LockDir(dir string) (io.Closer, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if !tryLock(f) {
		return nil, errors.Join(errors.New("another process is using the directory"), f.Close())
	}
	return f, nil
}
