package shiviz

import (
	"errors"
	"sync"

	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/vclock"
)

// Process is a host, a goroutine, or anything else that does one step after another. It has an id
// and keeps its vector clock. Its own counter is the number of its events. Call Local, Send or
// Receive for each event.
//
// A Process is safe for concurrent use, and puts the events of several goroutines into one order.
// Make it with NewProcess. The zero Process has an empty clock and panics at the first event.
// Each event costs one allocation, and Receive a second one if it learns something new.
type Process struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	id    string
	mu    sync.Mutex
	clock vclock.Clock
}

// NewProcess returns a process without events. The id must have 1 to 1024 bytes, and nobody else
// may use it. See [vclock.NewActor] for processes that restart.
func NewProcess(id string) (*Process, error) {
	if id == "" {
		return nil, errors.New("shiviz: id is empty, want a name")
	}
	if _, err := vclock.Make(vclock.Dot{ID: id, N: 1}); err != nil {
		return nil, err
	}
	return &Process{id: id}, nil
}

// ID returns the id of the process.
func (p *Process) ID() string { return p.id }

// Clock returns the clock of the last event. It does not count as an event.
func (p *Process) Clock() vclock.Clock {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.clock
}

// Local counts an event that does not involve another process, and returns its clock.
func (p *Process) Local() vclock.Clock { return p.stamp(vclock.Clock{}) }

// Send counts the sending of a message, and returns the clock to send with it.
func (p *Process) Send() vclock.Clock { return p.stamp(vclock.Clock{}) }

// Receive counts the arrival of a message that came with the clock from, and returns the clock of
// that event. If from contains more events of this process than have happened, it is forged or
// outdated. Receive ignores that counter, so that the process does not skip numbers.
func (p *Process) Receive(from vclock.Clock) vclock.Clock { return p.stamp(from) }

// stamp counts an event that has seen from, and returns its clock.
func (p *Process) stamp(from vclock.Clock) vclock.Clock {
	if p.id == "" {
		panic("shiviz: the zero Process has no id; make one with NewProcess")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if from.Get(p.id) > p.clock.Get(p.id) {
		from = from.Without(p.id)
	}
	p.clock = p.clock.Merge(from).Tick(p.id)
	return p.clock
}
