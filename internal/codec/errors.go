package codec

import (
	"errors"
	"fmt"
)

// ErrCorrupt means that bytes do not follow the format: they are damaged, truncated, too
// long or of another kind. Every package exports this value as its own ErrCorrupt.
var ErrCorrupt = errors.New("distkit: corrupt encoding")

// ErrNewerVersion means that bytes are sound, but in a layout that only a newer release
// reads. Every package exports this value as its own ErrNewerVersion.
var ErrNewerVersion = errors.New("distkit: written by a newer release")

// ErrIncompatible means that two sound values do not fit together: they have different
// parameters or secrets, or an encoding is larger than the receiver's limit. Every package
// exports this value as its own ErrIncompatible.
var ErrIncompatible = errors.New("distkit: incompatible parameters")

// failure is an error with the message of the package that failed. errors.Is matches it
// with the sentinel and with everything that its cause wraps.
type failure struct {
	text            string
	sentinel, cause error
}

func (f *failure) Error() string   { return f.text }
func (f *failure) Unwrap() []error { return []error{f.sentinel, f.cause} }

// Corrupt returns an [ErrCorrupt] of k's package with a description, as in "bloom: corrupt
// encoding: m is 12, want a multiple of 512". The format is that of fmt.Errorf, including
// %w.
func Corrupt(k Kind, format string, args ...any) error {
	return CorruptIn(k.pkg(), format, args...)
}

// CorruptIn is like [Corrupt], for a package whose encoding does not use the
// envelope.
func CorruptIn(pkg, format string, args ...any) error {
	cause := fmt.Errorf(format, args...)
	return &failure{pkg + ": corrupt encoding: " + cause.Error(), ErrCorrupt, cause}
}

// Incompatible returns an [ErrIncompatible] of package pkg with a description, as in
// "bloom: incompatible: 4096 blocks and 6000 blocks".
func Incompatible(pkg, format string, args ...any) error {
	cause := fmt.Errorf(format, args...)
	return &failure{pkg + ": incompatible: " + cause.Error(), ErrIncompatible, cause}
}

// Newer returns an [ErrNewerVersion] of package pkg with a description, as in "bloom: written
// by a newer release: version 2 of the layout". format is as for fmt.Errorf.
func Newer(pkg, format string, args ...any) error {
	cause := fmt.Errorf(format, args...)
	return &failure{pkg + ": written by a newer release: " + cause.Error(), ErrNewerVersion, cause}
}
