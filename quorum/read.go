package quorum

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/distkit/distkit/quorum/internal/tracker"
)

// Op has the functions of a read whose replicas answer with values of type T. A store of
// siblings needs only
//
//	type S = vclock.Siblings[V]
//	quorum.Op[S]{Call: get, Merge: S.Merge, Same: S.Equal, Repair: put}
type Op[T any] struct {
	// Call reads from t.Node. If t.Owner is another name, it reads the node's hints for
	// that owner (see [Target]). It must return soon after ctx ends. "Not found" is a value
	// of T and not an error, unless the level must not count it.
	//
	// Each call runs on a goroutine of its own, and ctx ends when the read has its result.
	// A read that needs one answer and neither hedges nor repairs is different: it makes
	// its first call on the caller's goroutine, and the context of the call whose answer it
	// returns ends only with the caller's, so the value may be a stream.
	Call func(ctx context.Context, t Target) (T, error)

	// Merge combines two replies into one value. It is called for the replies in the order
	// of the preference list, and must be associative. If it is nil, the first reply that
	// arrived is the result.
	Merge func(a, b T) T

	// Absent reports whether v means that the replica has no value for the key. A deleted
	// key is not absent if v has its version. A fallback has only hints and cannot know
	// whether a key exists. So a read fails instead of returning an absent value if it
	// depends on fallbacks without a hint. If all replies are absent, nothing is
	// repaired. By default the zero value of T is absent.
	Absent func(v T) bool

	// Same reports whether the replica that answered a is up to date if the merged value is
	// b. RepairAsync and RepairBlocking need it.
	Same func(a, b T) bool

	// Repair writes the merged value v to a replica that is out of date. It must keep a
	// newer value that the replica has received in the meantime.
	Repair func(ctx context.Context, t Target, v T) error

	// Discard is called exactly once for each value that the caller does not get: values
	// that arrive late, and those of a read that failed. It may be nil.
	Discard func(T)
}

// Result is the answer to a read.
type Result[T any] struct {
	Value    T           // the merged value
	Replies  []Reply[T]  // the answers that met the level, in the order of the preference list
	Failed   []NodeError // replicas that had failed by then, or were down
	Repaired []string    // replicas that the read itself has repaired
}

// Reply is the answer of one replica.
type Reply[T any] struct {
	Target  Target
	Value   T
	Latency time.Duration
	Hedged  bool // called because another one was slow
}

// read is a read in progress. It is reused through shared.unusedReads.
type read[T any] struct {
	ballot
	fn     Op[T]
	values []T // the answer of each call, written by the goroutine of that call
	first  int // the call that was answered first, or -1
}

// Read calls the replicas in prefs and returns when enough of them have answered for c's
// read level. prefs lists the owners of a key first and then possible fallbacks. Calls that
// are still running are canceled. A nil error means that the level was met. Otherwise the
// result is empty, and the error is an [*Error] or names an invalid argument.
//
// Owners are called all at once, or with [WithHedge] only the fastest ones that are enough.
// If the level needs one replica and there is neither hedging nor repair, they are called
// one after the other, the first on the caller's goroutine, and silent ones last. In every
// case, a further replica is called for one whose answer is overdue; see [Coordinator].
func Read[T any](ctx context.Context, c *Coordinator, prefs []string, op Op[T]) (res Result[T], err error) {
	if c == nil || c.shared == nil {
		panic("quorum: Read on a Coordinator that New did not make")
	}
	if op.Call == nil {
		return res, errors.New("quorum: Op has no Call")
	}
	if c.repair != RepairNone && (op.Merge == nil || op.Same == nil || op.Repair == nil) {
		return res, errors.New("quorum: Op lacks Merge, Same or Repair, which WithRepair needs")
	}
	if !c.shared.begin() {
		return res, ErrClosed
	}
	defer c.shared.end()

	if c.read.one && c.repair == RepairNone && (c.hedge == nil || c.n == 1) {
		res, err = readOne(ctx, c, prefs, &op)
	} else {
		c.shared.reads.Add(1)
		res, err = readMany(ctx, c, prefs, &op)
	}
	if isUnmet(err) {
		c.shared.unmetReads.Add(1)
	}
	return res, err
}

// readMany reads from replicas on goroutines, merges and repairs.
func readMany[T any](ctx context.Context, c *Coordinator, prefs []string, op *Op[T]) (res Result[T], err error) {
	policy := tracker.AllOwners
	if c.hedge != nil {
		policy = tracker.AsNeeded
	}
	r, err := newRead(ctx, c, prefs, op, policy)
	if err != nil {
		return res, err
	}
	r.common = &callContext{parent: ctx}
	if c.hedge != nil {
		r.planHedges(prefs[:c.n])
	} else {
		r.patience = fallbackAfter
	}
	list, err := r.firstCalls(make([]int, 0, 8))
	if err != nil {
		return res, err
	}

	r.execute(list, func() {
		r.wait()
		r.noteTimeout(list)
		res, err = r.result()
	})

	if err == nil && op.Merge != nil {
		res.Value = res.Replies[0].Value
		for _, reply := range res.Replies[1:] {
			res.Value = op.Merge(res.Value, reply.Value)
		}
	}
	if err == nil && c.repair != RepairNone {
		res.Repaired, err = repairReplicas(ctx, c, prefs, op, res.Replies, res.Value)
	}
	if err != nil {
		op.discardAll(res.Replies)
		return Result[T]{}, err
	}
	return res, nil
}

// newRead returns a prepared read.
func newRead[T any](ctx context.Context, c *Coordinator, prefs []string, op *Op[T], p tracker.Policy) (*read[T], error) {
	r, _ := c.shared.unusedReads.Get().(*read[T])
	if r == nil { // there is none, or only one for values of another type
		r = new(read[T])
	}
	r.fn = *op
	r.first = -1
	err := r.prepare(ctx, c, opRead, r, &c.read, p, prefs)
	r.values = slices.Grow(r.values[:0], len(r.calls))[:len(r.calls)]
	return r, err
}

// noteTimeout tells the monitor if the read has failed at its deadline. Its calls are canceled, so the
// monitor would never learn from their answers how slow they are. first has the first calls.
func (r *read[T]) noteTimeout(first []int) {
	if r.tracker.Result() != tracker.Won && len(first) > 0 && pastDeadline(r.parent) {
		sent := r.calls[first[0]].sent
		r.monitor().Took(sent, sent.Since())
	}
}

// pastDeadline reports whether the deadline of ctx has come, even if its timer has yet to fire.
func pastDeadline(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && time.Until(deadline) <= 0
}

// result cancels the calls in progress, and returns the replies that arrived in time, even if it
// also returns an error. The value of the result is the answer that arrived first.
func (r *read[T]) result() (res Result[T], err error) {
	why := cmp.Or(r.reason, context.Canceled)
	var running, answers int
	for i := range r.calls {
		c := &r.calls[i]
		if c.running {
			c.ctx.cancel(why)
			running++
		} else if c.ctx != nil && c.err == nil && !c.late {
			answers++
		}
	}
	if running > 0 {
		r.c.shared.lingering.Add(int64(running))
	} else if r.common != nil {
		r.common.cancel(why)
	}

	res.Replies = make([]Reply[T], 0, answers)
	res.Failed = slices.Clip(r.failures)
	for i := range r.tracker.All(tracker.Acked) {
		if c := &r.calls[i]; !c.late {
			res.Replies = append(res.Replies, Reply[T]{Target: c.target, Value: r.values[i], Latency: c.took, Hedged: c.hedged})
		}
	}
	if r.first >= 0 {
		res.Value = r.values[r.first]
	}
	return res, r.verdict()
}

// ask reads from one replica. The absent value of a fallback becomes ErrNoHint.
func (r *read[T]) ask(ctx context.Context, i int, t Target) (err error) {
	r.values[i], err = r.fn.Call(ctx, t)
	if err != nil || r.c.fallbacks == 0 {
		return err
	}
	r.calls[i].absent = r.fn.absent(&r.values[i])
	if r.calls[i].absent && t.Node != t.Owner {
		r.fn.discard(r.values[i])
		return ErrNoHint
	}
	return nil
}

// counted notes which answer came first, and has an answer that came too late discarded.
func (r *read[T]) counted(i int) func() {
	c := &r.calls[i]
	if r.returned {
		r.c.shared.lingering.Add(-1)
	}
	if r.c.hedge != nil {
		r.score(c)
	}
	switch {
	case c.err != nil:
		// There is no value.
	case c.late:
		r.c.shared.late.Add(1)
		if r.fn.Discard != nil {
			return func() { r.fn.Discard(r.values[i]) }
		}
	case r.first < 0:
		r.first = i
	}
	return nil
}

// ended makes the read available for reuse. A read has no timer that could still refer to it.
func (r *read[T]) ended() {
	unused := &r.c.shared.unusedReads
	r.reset()
	clear(r.values)
	r.fn = Op[T]{}
	unused.Put(r)
}

func (op *Op[T]) absent(v *T) bool {
	if op.Absent != nil {
		return op.Absent(*v)
	}
	return reflect.ValueOf(v).Elem().IsZero()
}

func (op *Op[T]) discard(v T) {
	if op.Discard != nil {
		op.Discard(v)
	}
}

func (op *Op[T]) discardAll(replies []Reply[T]) {
	for _, reply := range replies {
		op.discard(reply.Value)
	}
}
