package lsm

import (
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"slices"
)

// flushIfNeeded flushes the memtable to a segment and starts a new log if the current log is full
// or has failed. After an error, the next call resumes the work. The caller must hold writeMu.
func (s *store) flushIfNeeded() error {
	if s.mem == nil || s.logBytes <= s.limit && !s.log.failed() {
		return nil
	}
	s.merging.Wait() // keeps segments numbered by age and stops them from piling up
	if len(s.mem) > 0 {
		if err := s.flush(s.mem.run()); err != nil {
			return err
		}
		defer s.merging.Go(s.compact)
		s.mu.Lock()
		s.mem = table{}
		s.logBytes = 0
		s.mu.Unlock()
	}
	s.log.retire()
	// Remove the old logs before accepting another write. Otherwise, replaying them after a restart
	// would hide newer values.
	for ; len(s.logs) > 0; s.logs = s.logs[1:] {
		if err := os.Remove(s.logs[0]); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return s.addLog(s.nextPath(".wal"))
}

// nextPath returns a path numbered one higher than the newest segment. A retry therefore overwrites
// whatever a failed attempt left behind.
func (s *store) nextPath(extension string) string {
	var number uint32
	if len(s.segments) > 0 {
		number = s.segments[len(s.segments)-1].number + 1
	}
	return filepath.Join(s.dir, fmt.Sprintf("%08d%s", number, extension))
}

// flush writes entries to a new segment.
func (s *store) flush(entries run) error {
	path := s.nextPath(".seg")
	if err := writeSegment(path, entries); err != nil {
		return err
	}
	return s.addSegment(path)
}

func (s *store) addSegment(path string) error {
	seg, err := openSegment(path)
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.segments = append(s.segments, seg)
	}
	return err
}

// firstToMerge returns the index of the oldest segment that is no larger than all newer segments
// combined, or of the newest segment if there is none. Merging from that index at least doubles the
// segment's size, so both the segment count and the write amplification grow logarithmically with
// the data (size-tiered compaction).
func firstToMerge(segments []*segment) int {
	first := max(len(segments)-1, 0)
	var later int64
	for i, seg := range slices.Backward(segments) {
		if seg.size <= later {
			first = i
		}
		later += seg.size
	}
	return first
}

// compact merges the newest segments into one if there are too many of similar size.
func (s *store) compact() {
	first := firstToMerge(s.segments)
	if len(s.segments)-first <= maxSegments {
		return
	}
	entries := merged(segmentRuns(s.segments[first:]))
	if first == 0 { // no older segment remains for the tombstones to shadow
		entries = withoutTombstones(entries)
	}
	err := s.flush(entries)

	// The merged segment may have no tombstones, so remove the inputs oldest first. A crash then
	// cannot leave a value without the tombstone that deletes it.
	for err == nil && len(s.segments) > first+1 {
		err = s.removeSegment(first)
	}
	if err != nil {
		log.Printf("%s: merging segments failed; retrying after the next segment is written: %v", s.dir, err)
	}
}

// removeSegment deletes segment i and evicts its blocks from the cache.
func (s *store) removeSegment(i int) error {
	old := s.segments[i]
	defer s.blocks.DeleteFunc(func(id blockID, _ []byte) bool { return id.segment == old.number })
	s.mu.Lock()
	defer s.mu.Unlock()
	closeErr := old.f.Close() // Windows cannot delete an open file
	if err := os.Remove(old.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		// Keep the segment, because a restart would load it again.
		f, openErr := os.Open(old.path)
		if openErr == nil {
			old.f = f
		}
		return errors.Join(err, openErr)
	}
	s.segments = slices.Delete(s.segments, i, i+1)
	return closeErr
}
