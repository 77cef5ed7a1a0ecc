package hints

import "errors"

// errWindowsCRC is unused on Plan 9, which has no syscall.Errno.
var errWindowsCRC = errors.New("data error")
