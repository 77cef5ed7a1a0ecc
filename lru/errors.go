package lru

import (
	"fmt"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/lru/internal/loading"
	"github.com/distkit/distkit/lru/internal/task"
)

// ErrNotFound means that the Store has no value for a key. Stores and Backed caches return
// it, wrapped or not.
var ErrNotFound = loading.ErrNotFound

// ErrFull means that a write-behind cache has reached its limit of unsaved keys.
var ErrFull = loading.ErrFull

// ErrReadOnly is the error of a write to a [Backed] whose Store comes from [ReadOnly].
var ErrReadOnly = loading.ErrReadOnly

// ErrClosed means that a cache was closed and does not load values any more.
var ErrClosed = loading.ErrClosed

// ErrTimeout means that a function that you passed, or a method of a Store, did not return
// in time. The error that wraps it contains the name of the function and the timeout, and
// also wraps context.DeadlineExceeded.
var ErrTimeout = loading.ErrTimeout

// ErrLoadPanic means that a load that another caller had started panicked or called
// runtime.Goexit. The error that wraps it also wraps a [*PanicError].
var ErrLoadPanic = loading.ErrLoadPanic

// All packages of distkit share these values.
var (
	// ErrCorrupt means that bytes are not an encoding of a cache, or are damaged.
	ErrCorrupt = codec.ErrCorrupt
	// ErrNewerVersion means that an encoding is valid, but that only a newer release can read its
	// layout.
	ErrNewerVersion = codec.ErrNewerVersion
	// ErrIncompatible means that an encoding is valid but does not fit this cache: it has other
	// types, or weights although the cache has no weigher.
	ErrIncompatible = codec.ErrIncompatible
)

// PanicError reports a panic of a function that you passed, or of a method of a Store,
// on a goroutine of the cache. The call that started the function panics with the
// PanicError, and the errors of other callers wrap it.
type PanicError struct {
	Value any    // the value of the panic, or nil if the function called runtime.Goexit
	Stack []byte // the stack of the goroutine that panicked
}

// Error returns the value and the stack.
func (p *PanicError) Error() string { return fmt.Sprintf("%v\n\n%s", (*task.Panic)(p), p.Stack) }

// Unwrap returns the value of the panic if that is an error, or else nil.
func (p *PanicError) Unwrap() error {
	err, _ := p.Value.(error)
	return err
}

// panicError returns the PanicError for p. If p only passed on the panic of another
// function, it returns that one.
func panicError(p *task.Panic) error {
	if first, ok := p.Value.(*PanicError); ok {
		return first
	}
	return &PanicError{p.Value, p.Stack}
}
