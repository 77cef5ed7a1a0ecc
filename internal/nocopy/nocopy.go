// Package nocopy guards structures against being copied by value or silently encoded as empty
// objects.
//
// A copy of a struct that contains slices aliases the original's memory. Adding a [Lock] makes go
// vet report such copies, as it does for a mutex. Encoders such as encoding/json find no exported
// fields in a sketch passed by value, and would write {} without an error. They do see the fields
// of an embedded struct, so embedding [Guard] makes them fail instead:
//
//	type Sketch struct {
//		nocopy.Guard
//		state // may be copied
//	}
//
// The embedded field is exported, because pelletier/go-toml skips all others.
//
// Given a *Sketch, encoders call its marshaling methods and ignore its fields.
package nocopy

import "errors"

// Guard is embedded in types that encoders can store by a pointer.
type Guard struct {
	NoCopy Value
	_      Lock
}

// ConcurrentGuard is embedded in types that encoders cannot store at all, because other
// goroutines may change them meanwhile.
type ConcurrentGuard struct {
	NoCopy     Concurrent
	NoEncoding Hidden // for encoding/gob
	_          Lock
}

// Hidden is the type of the field NoEncoding, which makes encoders return an error where {} would
// lose data that people mean to store, such as a ring or a tree. Unlike a [Guard], it may be copied.
// As the first field of a struct it takes no memory.
//
// Limiters, caches, clients and other running objects have the field only because it is released.
// Their tags hide it, so that a struct that holds one can be logged. No new type gets the field.
type Hidden struct {
	_ struct{} // encoding/gob skips empty values, but refuses a type that has only unexported fields
}

// MarshalText returns an error.
func (Hidden) MarshalText() ([]byte, error) { return nil, errHidden }

// Value makes encoding a [Guard] an error.
type Value struct{}

// Concurrent makes encoding a [ConcurrentGuard] an error.
type Concurrent struct{}

var (
	errValue      = errors.New("a distkit value was passed by value and would be lost: pass a pointer to it")
	errHidden     = errors.New("a distkit value would be lost in this encoding: pass a pointer if its type has MarshalText, or else store its settings or its binary form")
	errConcurrent = errors.New("a concurrent distkit value has no encoding: encode its Snapshot")
)

// MarshalText returns an error.
func (Value) MarshalText() ([]byte, error) { return nil, errValue }

// MarshalText returns an error.
func (Concurrent) MarshalText() ([]byte, error) { return nil, errConcurrent }

// MarshalBinary returns an error, for encoders such as CBOR that prefer bytes to text.
func (Value) MarshalBinary() ([]byte, error) { return nil, errValue }

// MarshalBinary returns an error, for encoders such as CBOR that prefer bytes to text.
func (Concurrent) MarshalBinary() ([]byte, error) { return nil, errConcurrent }

// Lock makes go vet treat a type that contains it as a lock.
type Lock struct{}

// Lock does nothing.
func (*Lock) Lock() {}

// Unlock does nothing.
func (*Lock) Unlock() {}
