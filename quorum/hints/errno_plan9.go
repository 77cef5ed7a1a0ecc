package hints

import "errors"

// errWindowsCRC is a placeholder, because Plan 9 has no syscall.Errno.
var errWindowsCRC = errors.New("data error")
