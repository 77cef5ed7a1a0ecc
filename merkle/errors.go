package merkle

import (
	"errors"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/merkle/internal/reconcile"
)

// This package and its subpackages return these errors, wrapped with details.
var (
	// ErrCorrupt means that bytes do not follow the format. It is the same value in all
	// packages of distkit.
	ErrCorrupt = codec.ErrCorrupt

	// ErrNewerVersion means that an encoding is valid, but has a layout that only a newer
	// release can read. It is the same value in all packages of distkit.
	ErrNewerVersion = codec.ErrNewerVersion

	// ErrIncompatible means that two valid values cannot be combined: trees with different
	// secrets, ranges that the other side does not serve, or trees to join that have a
	// position in common. It is the same value in all packages of distkit.
	ErrIncompatible = codec.ErrIncompatible

	// ErrProof means that a proof does not verify.
	ErrProof = errors.New("merkle: proof does not verify")

	// ErrRange means that an index or a size is not in the tree.
	ErrRange = errors.New("merkle: index or size out of range")

	// ErrLimit means that a session would exceed a limit: [WithMaxDiffs], the length of a
	// message, or the number of messages that an honest peer needs.
	ErrLimit = reconcile.ErrLimit
)

// corrupt returns an ErrCorrupt with a description.
func corrupt(format string, args ...any) error {
	return codec.CorruptIn("merkle", format, args...)
}

// incompatible returns an ErrIncompatible with a description.
func incompatible(format string, args ...any) error {
	return codec.Incompatible("merkle", format, args...)
}
