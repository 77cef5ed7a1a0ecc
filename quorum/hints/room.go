package hints

import (
	"slices"
	"time"
)

// defaultMaxAge is the age up to which a full store keeps hints, and the window of a
// replay.
const defaultMaxAge = 3 * time.Hour

// makeRoom deletes the segments whose hints are all too old, and returns the number of
// deleted hints for each owner. The mutex is held.
func (l *Log) makeRoom(now time.Time) (expired map[string]int) {
	expired = make(map[string]int)
	for owner, segments := range l.owners {
		for _, s := range slices.Clone(segments) {
			if now.Sub(s.latest) > l.maxAge {
				n := s.waiting
				l.stats.Expired += uint64(l.abandon(s))
				l.fail(l.drop(owner, s))
				if n > 0 {
					expired[owner] += n
				}
			}
		}
	}
	return expired
}

// abandon marks all hints of a segment as done, and returns the number of hints that were
// not delivered.
func (l *Log) abandon(s *segment) int {
	n := s.waiting
	for i := range s.entries {
		s.entries[i].done = true
	}
	s.waiting = 0
	l.stats.Hints -= n
	return n
}

// Drop deletes all hints for an owner, such as a decommissioned node, and returns how many it
// deleted. They are counted in Stats.Dropped.
func (l *Log) Drop(owner string) (hints int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return 0, ErrClosed
	}
	for _, s := range slices.Clone(l.owners[owner]) {
		n := l.abandon(s)
		hints += n
		l.stats.Dropped += uint64(n)
		if err := l.drop(owner, s); err != nil {
			return hints, err
		}
	}
	return hints, nil
}

// makeRoom deletes the hints that are too old. The mutex is held.
func (m *Memory) makeRoom(now time.Time) {
	for owner, q := range m.queues {
		for q.waiting > 0 && now.Sub(q.hints[0].At) > defaultMaxAge {
			m.delete(owner, q.hints[0].ID, &m.stats.Expired)
		}
	}
}

// Drop deletes all hints for an owner, such as a decommissioned node, and returns how many it
// deleted. They are counted in Stats.Dropped. The error is always nil.
func (m *Memory) Drop(owner string) (hints int, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	q := m.queues[owner]
	if q == nil {
		return 0, nil
	}
	for i, h := range q.hints {
		if !q.gone[i] {
			m.stats.Bytes -= sizeOf(h)
		}
	}
	m.stats.Hints -= q.waiting
	m.stats.Dropped += uint64(q.waiting)
	delete(m.queues, owner)
	return q.waiting, nil
}
