package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/distkit/distkit/quorum/internal/tracker"
)

var (
	// ErrNoQuorum means that the level cannot be met, because too many replicas failed.
	ErrNoQuorum = errors.New("no quorum")

	// ErrUnavailable means that nothing was sent, because there are too few nodes, zones or
	// healthy replicas to meet the level.
	ErrUnavailable = errors.New("unavailable")

	// ErrClosed means that the coordinator was closed before the operation began.
	ErrClosed = errors.New("quorum: coordinator is closed")

	// ErrDown is the error of a replica that was not called because the health function
	// reports it as down.
	ErrDown = errors.New("node is down")
)

// ErrSilent is the error of a replica that does not answer in time. A write did not call it;
// see [WithMaxBackground]. A read of one replica passed it over, or left it for a faster one.
var ErrSilent = errors.New("node does not answer")

// ErrNoHint is the error of a fallback replica that was called for a read and
// has no hint for the owner, so that it cannot know whether the key exists. [Op.Absent]
// recognizes such answers, and Call may also return the error itself.
var ErrNoHint = errors.New("fallback has no hint for the owner")

// NodeError is the error of one replica.
type NodeError struct {
	Node string
	Err  error
}

// Error returns "node: error".
func (e NodeError) Error() string { return e.Node + ": " + e.Err.Error() }

// Unwrap returns Err.
func (e NodeError) Unwrap() error { return e.Err }

// Error lists what happened at each replica of an operation that failed. [errors.Is] finds
// one of four reasons in it, the first one that applies: [ErrUnavailable], the error that a
// replica marked as [Permanent], [ErrNoQuorum], or the error of the context and its cause.
// It also finds the error of every replica.
type Error struct {
	Op      string      // "read", "write"
	Acked   []string    // replicas that answered, fallbacks included
	Failed  []NodeError // replicas that failed, or were down
	Pending []string    // replicas that had not answered yet

	reason error // one of the four reasons above
	cause  error // context.Cause of the caller's context, if it differs from reason
}

// Error names the operation, the reason and every replica.
func (e *Error) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "quorum: %s: %v", e.Op, e.reason)
	if e.cause != nil {
		fmt.Fprintf(&b, " (%v)", e.cause)
	}
	list := func(title string, names []string) {
		if len(names) > 0 {
			fmt.Fprintf(&b, "; %s %s", title, strings.Join(names, ", "))
		}
	}
	if e.Op == opRead {
		list("answered", e.Acked)
	} else {
		list("acked", e.Acked)
	}
	for i, f := range e.Failed {
		if i == 0 {
			b.WriteString("; failed ")
		} else {
			b.WriteString(", ")
		}
		b.WriteString(f.Error())
	}
	list("pending", e.Pending)
	return b.String()
}

// Is reports whether target is the reason.
func (e *Error) Is(target error) bool { return e.reason == target }

// Unwrap returns the reason, its cause and the errors of the replicas.
func (e *Error) Unwrap() []error {
	errs := make([]error, 0, 2+len(e.Failed))
	for _, err := range []error{e.reason, e.cause} {
		if err != nil {
			errs = append(errs, err)
		}
	}
	for _, f := range e.Failed {
		errs = append(errs, f)
	}
	return errs
}

// Indeterminate reports whether the failed write may have taken effect. It returns true if
// a replica has acknowledged the write, has not answered, or returned an error that may
// also mean a lost acknowledgment. It returns false for a read, and if no replica has the
// write or will get it, because nothing was sent or all replicas refused it with a
// [Permanent] error.
func (e *Error) Indeterminate() bool {
	if e.Op != opWrite {
		return false
	}
	if len(e.Acked) > 0 || len(e.Pending) > 0 {
		return true
	}
	for _, f := range e.Failed {
		if f.Err != ErrDown && f.Err != ErrSilent && !IsPermanent(f.Err) {
			return true
		}
	}
	return false
}

// Permanent marks the error of a replica as one that every other replica would return too,
// for instance for an invalid argument. It ends the operation at once. In a write it also
// means that this replica did not take the value. The error of the operation wraps err.
// Permanent(nil) returns nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanent{err}
}

// IsPermanent reports whether err is or wraps an error that [Permanent] marked. A transport
// needs it to carry the mark to the coordinator.
func IsPermanent(err error) bool { return errors.Is(err, errPermanent) }

// errPermanent matches every permanent error. errors.Is needs no allocation, unlike errors.As.
var errPermanent = errors.New("permanent")

type permanent struct{ err error }

func (p *permanent) Error() string        { return p.err.Error() }
func (p *permanent) Unwrap() error        { return p.err }
func (p *permanent) Is(target error) bool { return target == errPermanent }

// failureOf classifies the error of a replica for the tracker.
func failureOf(err error) tracker.Failure {
	switch {
	case IsPermanent(err):
		return tracker.Permanent
	case errors.Is(err, ErrNoHint):
		return tracker.NoHint
	}
	return tracker.Transient
}

// explain sets the reason of e, the error of a key that has not met its level, and returns e.
func (o *operation) explain(e *Error, result tracker.Result) error {
	switch result {
	case tracker.Lost:
		e.reason = ErrNoQuorum
	case tracker.Refused:
		refusal := slices.IndexFunc(e.Failed, func(f NodeError) bool { return IsPermanent(f.Err) })
		e.reason = e.Failed[refusal].Err
	default:
		e.reason, e.cause = o.reason, o.cause
	}
	return e
}

// isUnmet reports whether an operation returned err because it missed its level, and not
// for an invalid argument.
func isUnmet(err error) bool {
	_, ok := err.(*Error)
	return ok
}

// contextReason returns the error of an ended context, and its cause if that is another
// error.
func contextReason(ctx context.Context) (reason, cause error) {
	reason, cause = ctx.Err(), context.Cause(ctx)
	if cause == reason {
		cause = nil
	}
	return reason, cause
}
