package hints

import (
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/distkit/distkit/internal/codec"
)

var (
	// ErrFull means that a hint does not fit within the limits of the store.
	ErrFull = errors.New("hints: store is full")

	// ErrCorrupt means that stored bytes are damaged.
	ErrCorrupt = codec.ErrCorrupt

	// ErrNewerVersion means that a Log has files in a layout that only a newer release can
	// read. It is the same value in all packages of distkit.
	ErrNewerVersion = codec.ErrNewerVersion

	// ErrExpired means that a hint is older than the window of a replay.
	ErrExpired = errors.New("hints: hint is too old")

	// ErrBusy means that another replay for the same owner is running.
	ErrBusy = errors.New("hints: another replay for this owner is running")

	// ErrClosed means that the store was closed.
	ErrClosed = errors.New("hints: store is closed")
)

// Hint is a write that a node keeps for its owner. The caller decides what key and value
// are, for instance a value with its version, or a whole request.
type Hint struct {
	ID    uint64 // set by the store; ids ascend and are never used twice
	Owner string
	Key   string
	Value []byte
	At    time.Time // set by the store; a Log keeps milliseconds
}

// Store keeps hints until they are delivered. [Memory] and [Log] are Stores;
// both are safe for concurrent use.
type Store interface {
	// PutAt stores a hint and copies h.Value. ErrFull means that a limit is reached, so the
	// write has one copy less.
	PutAt(now time.Time, h Hint) error
	// Owners returns the nodes that have hints, sorted.
	Owners() []string
	// Pending iterates over the hints for the owner, oldest first. Hints may be added and
	// deleted meanwhile. Do not change a Value.
	Pending(owner string) iter.Seq[Hint]
	// Done deletes a hint. Call it only when the owner has acknowledged the hint. Deleting
	// a hint that does not exist returns nil.
	Done(owner string, id uint64) error
	// Close closes the store.
	Close() error
}

// Stats has the size of a store and the counts since it was made. Damaged leaves out one damaged
// record or zeros at the end of a file, because a crash leaves the same.
type Stats struct {
	Hints     int    // hints that are stored now
	Owners    int    // nodes that have hints now
	Bytes     int64  // the size of the hints in memory, or of the segment files
	Stored    uint64 // hints that were accepted
	Delivered uint64 // hints that Done has deleted
	Expired   uint64 // hints that were deleted because they were too old
	Refused   uint64 // hints that were refused because of a limit or an unknown owner
	Damaged   uint64 // records that were found damaged; an estimate if their ids do not tell
	Newer     uint64 // files that only a newer release can read

	Undelivered uint64 // hints that were given up after too many attempts; see WithDeadLetters
	Dropped     uint64 // hints that Drop has deleted
}

// checkHint returns an error for a hint that no store accepts.
func checkHint(h Hint) error {
	if h.Owner == "" {
		return fmt.Errorf("hints: owner of a hint for key %q is empty", h.Key)
	}
	return nil
}
