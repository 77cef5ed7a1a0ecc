package hints

import (
	"fmt"
	"io"
)

// checkInvariants verifies that each queue is ordered by ID and agrees with its index and with the
// statistics. The caller must hold m.mu.
func (m *Memory) checkInvariants() error {
	var pending int
	var bytes int64
	for owner, q := range m.queues {
		if len(q.hints) != len(q.done) || q.pending == 0 || q.done[0] {
			return fmt.Errorf("queue for %q must have one done mark per hint and start with a pending hint: it has %d hints, %d marks and %d hints pending", owner, len(q.hints), len(q.done), q.pending)
		}
		var last uint64
		count := 0
		for i, h := range q.hints {
			if h.ID <= last || h.ID > m.lastID {
				return fmt.Errorf("IDs are out of order: hint %d of %q follows %d, and the last assigned ID is %d", h.ID, owner, last, m.lastID)
			}
			last = h.ID
			if !q.done[i] {
				count++
				bytes += sizeOf(h)
			}
		}
		indexed := 0
		for _, ids := range q.byKey {
			indexed += len(ids)
		}
		if count != q.pending || count != indexed {
			return fmt.Errorf("%d hints for %q are pending, but %d are counted in the queue and %d are indexed by key", count, owner, q.pending, indexed)
		}
		pending += count
	}
	s := m.stats
	if s.Hints != pending || s.Bytes != bytes || s.Stored != uint64(pending)+s.Delivered+s.Expired+s.Undelivered+s.Dropped {
		return fmt.Errorf("stats do not add up: %d hints (%d bytes) are pending, but the counts are %+v", pending, bytes, s)
	}
	return nil
}

// checkPut verifies that the record just appended to s can be read back, and then calls
// checkChange. The caller must hold l.mu.
func (l *Log) checkPut(owner string, s *segment) error {
	e := s.entries[len(s.entries)-1]
	data := make([]byte, e.size)
	if _, err := s.file.ReadAt(data, e.offset); err != nil && err != io.EOF {
		return fmt.Errorf("hint %d cannot be read back: %w", e.id, err)
	}
	payload, rest, valid := unframe(data)
	if h, parsed := parseHint(payload); !valid || !parsed || len(rest) > 0 || h.ID != e.id || h.Owner != owner {
		return fmt.Errorf("hint %d of %q does not read back intact: got hint %d of %q (valid frame %t, parsed %t, %d extra bytes)", e.id, owner, h.ID, h.Owner, valid, parsed, len(rest))
	}
	return l.checkChange()
}

// checkChange calls checkInvariants after a sample of changes, since a full check is expensive.
func (l *Log) checkChange() error {
	if !l.checks.Due(l.stats.Hints) {
		return nil
	}
	return l.checkInvariants()
}

// checkInvariants verifies that each segment's entries are ordered by ID and offset, and agree with
// the counters and statistics. The caller must hold l.mu.
func (l *Log) checkInvariants() error {
	var pending int
	var bytes int64
	for owner, segments := range l.owners {
		last := uint64(0)
		for i, s := range segments {
			if i < len(segments)-1 && !s.sealed {
				return fmt.Errorf("segment %d of %d of %q is still unsealed, want all but the last sealed", i, len(segments), owner)
			}
			count := 0
			end := int64(headerSize)
			for _, e := range s.entries {
				// Only a sealed segment can have gaps, where Open skipped corrupt records.
				if e.id <= last || e.id >= l.nextID || e.offset < end || e.offset > end && !s.sealed {
					return fmt.Errorf("IDs or offsets are out of sequence: hint %d of %q is at byte %d, the previous hint %d ends at byte %d, and the next unassigned ID is %d", e.id, owner, e.offset, last, end, l.nextID)
				}
				last = e.id
				end = e.offset + int64(e.size)
				if !e.done {
					count++
				}
			}
			if count != s.pending || end != s.size {
				return fmt.Errorf("segment has %d pending hints for %q in %d bytes, but %d in %d bytes are recorded", count, owner, end, s.pending, s.size)
			}
			pending += count
			bytes += s.size
		}
	}
	if l.stats.Hints != pending || l.stats.Bytes != bytes {
		return fmt.Errorf("stats do not match the segments: %d hints are pending in %d bytes, but the counts are %+v", pending, bytes, l.stats)
	}
	return nil
}
