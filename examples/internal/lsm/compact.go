package lsm

import (
	"errors"
	"fmt"
	"io/fs"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// makeRoom writes the table to a segment and begins a new log, if the table is full or its log has
// failed. After an error the next call does the rest. writing is held.
func (s *store) makeRoom() error {
	if s.mem == nil || s.memBytes <= s.limit && !s.log.failed() {
		return nil
	}
	s.merging.Wait() // so that segments are numbered by age, and do not pile up
	if len(s.mem) > 0 {
		if err := s.writeOut(s.mem); err != nil {
			return err
		}
		defer s.merging.Go(s.compact)
		s.mu.Lock()
		s.mem = table{}
		s.memBytes = 0
		s.mu.Unlock()
	}
	s.log.retire()
	// A log must not outlast the next write. The next start would take its values for the newest.
	for ; len(s.logs) > 0; s.logs = s.logs[1:] {
		if err := os.Remove(s.logs[0]); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return s.addLog(s.nextPath(".wal"))
}

// nextPath returns a path whose number follows the number of the newest segment. So what a failed
// attempt has left is overwritten by the next one.
func (s *store) nextPath(extension string) string {
	var number uint32
	if len(s.segments) > 0 {
		number = s.segments[len(s.segments)-1].number + 1
	}
	return filepath.Join(s.dir, fmt.Sprintf("%08d%s", number, extension))
}

// writeOut writes t to a new segment.
func (s *store) writeOut(t table) error {
	path := s.nextPath(".seg")
	if err := writeSegment(path, t); err != nil {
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

// merge returns the newest value of each key that is not deleted.
func merge(segments []*segment, newest table) (table, error) {
	all := table{}
	for _, seg := range segments {
		if err := seg.readInto(all); err != nil {
			return nil, err
		}
	}
	maps.Copy(all, newest)
	maps.DeleteFunc(all, func(_ string, value []byte) bool { return value == nil })
	return all, nil
}

// compact merges all segments into one if there are too many. It holds their entries in memory, as
// All does.
func (s *store) compact() {
	if len(s.segments) <= maxSegments {
		return
	}
	all, err := merge(s.segments, nil)
	if err == nil {
		err = s.writeOut(all)
	}
	// The merged segment does not say which keys are deleted. So the oldest segment goes first, and
	// a crash leaves no value without the entry that deletes it.
	for err == nil && len(s.segments) > 1 {
		old := s.segments[0]
		s.mu.Lock()
		if err = os.Remove(old.path); err == nil {
			s.segments = slices.Delete(s.segments, 0, 1)
			err = old.f.Close()
		}
		s.mu.Unlock()
		s.blocks.DeleteFunc(func(id blockID, _ []byte) bool { return id.segment == old.number })
	}
	if err != nil {
		log.Printf("%s: merging segments failed, and is tried again after the next one: %v", s.dir, err)
	}
}
