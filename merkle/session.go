package merkle

import (
	"errors"
	"fmt"
	"iter"
	"math"

	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/internal/options"
	"github.com/distkit/distkit/merkle/internal/reconcile"
)

// Session is one side of a comparison of two trees. It takes a message and returns the next
// one, and uses neither I/O nor a clock. The initiator learns every difference, and the
// responder learns none. The application then copies the rows, in either direction. The
// responder sees only whether both sides are equal and which subranges are requested, and
// sums are sent only as salted hashes.
//
// A session that finds no difference takes two messages of 31 and 5 bytes. Two messages are
// usually also enough for up to 5 rows that one side lacks; a changed row counts as two.
// Other sessions take about 60 bytes for each version that one side lacks, and four to
// eight messages, or more if the differences do not fit into one message.
//
// A responder keeps no state between messages. So if a message or its answer is lost, the
// initiator calls Next with nil to repeat its message, and sends it to this responder or to
// another one with the same rows.
//
// A Session works on a snapshot, so the tree may change in the meantime. It is not safe for
// concurrent use. The zero Session answers queries, but its Next panics.
type Session struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	protocol reconcile.Session
}

// Diff is a position where the two sides differ. Local and Remote are the versions, 0 for a
// side that has no entry there.
type Diff struct {
	Hash, Local, Remote uint64
	HasLocal, HasRemote bool
}

// Stats counts the messages in both directions, their bytes, and the differences found.
type Stats struct{ Messages, BytesIn, BytesOut, Diffs uint64 }

// SessionOption is an option of [Tree.Initiate] and [Tree.Respond].
type SessionOption func(*sessionConfig)

type sessionConfig struct {
	ranges   []Range
	limited  bool // set by WithRanges; without ranges, nothing is compared then
	max      int  // the largest message, in bytes
	maxDiffs int
	bounded  bool // set by WithMaxDiffs
}

// WithRanges compares only the union of these ranges, and nothing if there are
// none. A responder refuses requests for other ranges. Default: the whole ring.
func WithRanges[R ~struct{ Start, End uint64 }](rs ...R) SessionOption {
	return func(c *sessionConfig) {
		c.limited = true
		for _, r := range rs {
			c.ranges = append(c.ranges, Range(r))
		}
	}
}

// WithMaxMessage limits the length of a message in either direction to n bytes, from 1 KiB
// to 1 GiB, rounded down to KiB. This also bounds the memory of the session. If the two
// sides have different limits, the lower one applies. Default: 64 KiB.
func WithMaxMessage(n int) SessionOption { return func(c *sessionConfig) { c.max = n } }

// WithMaxDiffs makes an initiator fail with [ErrLimit] if there are more than n
// differences. n is at least 1. A responder ignores it. Default: no limit.
func WithMaxDiffs(n int) SessionOption {
	return func(c *sessionConfig) {
		c.maxDiffs = n
		c.bounded = true
	}
}

// Initiate returns the session of the side that begins and learns the differences. It
// returns an error for a zero Tree and for an option outside its range, and [ErrLimit] for
// more than one range per 32 bytes of [WithMaxMessage].
func (t *Tree) Initiate(opts ...SessionOption) (*Session, error) { return t.session(initiator, opts) }

// Respond returns the session of the side that answers. It returns the same errors as
// [Tree.Initiate].
func (t *Tree) Respond(opts ...SessionOption) (*Session, error) { return t.session(responder, opts) }

// The sides of a session.
const (
	initiator = true
	responder = false
)

func (t *Tree) session(starts bool, opts []SessionOption) (*Session, error) {
	c := sessionConfig{max: 64 << 10}
	constructor := "Respond"
	if starts {
		constructor = "Initiate"
	}
	if err := options.Each("merkle", constructor, &c, opts); err != nil {
		return nil, err
	}
	if c.bounded && c.maxDiffs < 1 {
		return nil, fmt.Errorf("merkle: maximum number of differences is %d, want at least 1", c.maxDiffs)
	}
	if !c.bounded {
		c.maxDiffs = math.MaxInt
	}
	domain := []span{everything}
	if c.limited {
		domain = union(c.ranges)
	}
	switch {
	case t.keying == nil:
		return nil, errors.New("merkle: session of a zero Tree, make one with NewTree")
	case c.max < reconcile.MessageMin || c.max > reconcile.MessageMax:
		return nil, fmt.Errorf("merkle: maximum message size is %d, want %d to %d bytes", c.max, reconcile.MessageMin, reconcile.MessageMax)
	case len(domain)*16 > c.max/2:
		return nil, fmt.Errorf("merkle: %d ranges in messages of %d bytes, want at most %d: %w", len(domain), c.max, c.max/32, ErrLimit)
	}
	return &Session{protocol: reconcile.New(reconcile.Config{
		Set: newReplica(t.Snapshot()), Key: &t.keying.session, Domain: domain,
		MaxMessage: c.max &^ 1023, MaxDiffs: uint64(c.maxDiffs), Initiator: starts,
	})}, nil
}

// Next processes a message from the other side and appends the next message to dst. The
// initiator begins with in == nil, and a later call with nil repeats its last message. out
// is empty if there is nothing to send. If done is true, this side expects no further
// message, but out may still contain a last one to send.
//
// If the other side caused the error, it is [ErrCorrupt], [ErrIncompatible] or [ErrLimit],
// and the session is in the same state as before.
func (s *Session) Next(dst, in []byte) (out []byte, done bool, err error) {
	if s.protocol.Set == nil {
		panic("merkle: Next of a zero Session, make one with Tree.Initiate or Tree.Respond")
	}
	return s.protocol.Next(dst, in)
}

// Diffs yields the differences found since the last call, and then forgets them. When the
// initiator is done, it has yielded each difference once.
func (s *Session) Diffs() iter.Seq[Diff] {
	return func(yield func(Diff) bool) {
		for {
			if d, ok := s.protocol.PopDiff(); !ok || !yield(Diff(d)) {
				return
			}
		}
	}
}

// Stats returns the counts of the session so far.
func (s *Session) Stats() Stats { return Stats(s.protocol.Stats()) }
