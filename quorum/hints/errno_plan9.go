package hints

// errWindowsCRC is a placeholder, because Plan 9 has no syscall.Errno.
var errWindowsCRC error
