package redislimit

import (
	"context"
	"time"

	"github.com/distkit/distkit/ratelimit/redislimit/internal/pipeline"
)

// link is the way to the store, which all types of this package have: the options, the names of the keys,
// and the dispatcher with its batches, timeout and circuit breakers. R is the type of a request.
type link[R any] struct {
	config config
	naming naming
	clock  *clock
	store  *pipeline.Dispatcher[R] // nil until start
}

// configure applies opts for the named constructor.
func (l *link[R]) configure(constructor string, opts []Option) (err error) {
	l.config, err = newConfig(constructor, opts)
	if err != nil {
		return err
	}
	l.clock = newClock()
	l.naming, err = newNaming(l.config.prefix)
	return err
}

// start makes the dispatcher. The arguments are those of pipeline.Config.
func (l *link[R]) start(client pipeline.Client, newTrip func() pipeline.Trip[R], finished func(*pipeline.Call[R], time.Duration)) {
	l.store = pipeline.New(pipeline.Config[R]{
		Client:   client,
		Timeout:  l.config.timeout,
		Batching: !l.config.has(optNoBatching),
		Now:      l.clock.now,
		NewTrip:  newTrip,
		Finished: finished,
	})
}

// check returns the error with which a call ends before it has begun.
func (l *link[R]) check(ctx context.Context) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case l.store.Closed():
		return ErrClosed
	}
	return nil
}

// stats returns the counts of the trips.
func (l *link[R]) stats() Stats {
	s := Stats{Down: l.store.Down()}
	s.Trips, s.Commands, s.Failures = l.store.Counts()
	return s
}

// close waits for trips in progress and prevents new ones.
func (l *link[R]) close() { l.store.Close() }
