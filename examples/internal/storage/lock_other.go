//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd)

package storage

import "os"

// tryLock always succeeds on systems without flock.
func tryLock(*os.File) bool { return true }
