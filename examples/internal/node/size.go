package node

// This file enforces size limits. Limits are checked before anything is stored, and senders and
// receivers use the same constants, so any copy that one node stores can be fetched by the others.

import (
	"errors"
	"fmt"

	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/examples/internal/wire"
)

// siblingBytes is the overhead charged for each additional sibling, to cover its header in a
// multipart response.
const siblingBytes = 32

// maxCopySize returns the size of the largest encoded copy of key that fits in a message of the
// given size, addressed to any of the owners.
func maxCopySize(size int, key string, owners []string) int {
	overhead := 0
	for _, owner := range owners {
		overhead = max(overhead, len(storage.AppendBytes(nil, owner)))
	}
	return size - overhead - len(storage.AppendBytes(nil, key))
}

// tooLargeError reports a copy that does not fit in a message between nodes.
type tooLargeError struct {
	key             string
	siblings, bytes int
	limit           int
}

func (e tooLargeError) Error() string {
	if e.siblings < 2 {
		return fmt.Sprintf("value of %.100q takes %d bytes, want at most %d, because the value and its key share %d bytes", e.key, e.bytes, e.limit, wire.MaxBody)
	}
	return fmt.Sprintf("%.100q would have %d concurrent values that take %d bytes, want at most %d: "+
		"read the key, merge its values, and write the result with the %s of that response",
		e.key, e.siblings, e.bytes, e.limit, wire.HeaderContext)
}

// isTooLarge reports whether this node rejected a copy because it or its key is too large for any
// node to store.
func isTooLarge(err error) bool {
	return errors.As(err, new(tooLargeError)) || errors.Is(err, storage.ErrKeyTooLong)
}
