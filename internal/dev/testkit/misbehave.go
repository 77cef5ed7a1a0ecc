package testkit

import (
	"errors"
	"testing"
	"time"
)

// Misbehavior is a failure mode of a user-supplied function, such as a loader, callback or store.
type Misbehavior string

const (
	Hangs     Misbehavior = "hangs"            // blocks until the test ends, ignoring its context
	IsSlow    Misbehavior = "is slow"          // returns after SlowCall
	Fails     Misbehavior = "returns an error" // returns ErrMisbehaved
	Panics    Misbehavior = "panics"           // panics with ErrMisbehaved
	CallsBack Misbehavior = "calls back"       // reenters the structure that called it
)

// Misbehaviors lists every Misbehavior, in the order used by the golden tables.
var Misbehaviors = []Misbehavior{Hangs, IsSlow, Fails, Panics, CallsBack}

// SlowCall is how long [IsSlow] sleeps. Tests should use virtual time.
const SlowCall = 5 * time.Second

// ErrMisbehaved is the error that [Fails] returns and the value that [Panics] panics with.
var ErrMisbehaved = errors.New("misbehaved")

// Misbehave returns a function that fails in the given way on every call, and is safe for
// concurrent use. Call it from the callback under test, and return its error if possible. The
// callBack argument is used only by [CallsBack]. Hung calls return when the test ends, so that no
// goroutine outlives its synctest bubble.
func Misbehave(t testing.TB, how Misbehavior, callBack func()) func() error {
	end := make(chan struct{})
	t.Cleanup(func() { close(end) })
	return func() error {
		switch how {
		case Hangs:
			<-end
		case IsSlow:
			time.Sleep(SlowCall)
		case Fails:
			return ErrMisbehaved
		case Panics:
			panic(ErrMisbehaved)
		case CallsBack:
			callBack()
		}
		return nil
	}
}
