//go:build !plan9

package hints

import "syscall"

// errWindowsCRC is ERROR_CRC, which Windows returns for a bad sector instead of EIO.
const errWindowsCRC = syscall.Errno(23)
