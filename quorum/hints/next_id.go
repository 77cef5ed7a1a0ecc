package hints

import (
	"os"
	"path/filepath"
	"slices"
)

// saveNextID persists l.nextID as the name of an empty .next file, and deletes the previous .next
// file. It does nothing if the ID is already saved.
func (l *Log) saveNextID() error {
	name := fileName(l.nextID, nextSuffix)
	if name == l.nextFile {
		return nil
	}
	f, err := os.OpenFile(filepath.Join(l.dir, name), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	err = f.Close()
	if l.durable() && err == nil {
		err = syncDir(l.dir)
	}
	if err == nil && l.nextFile != "" {
		err = os.Remove(filepath.Join(l.dir, l.nextFile))
	}
	l.nextFile = name
	return err
}

// hasLaterHint reports whether one of the owner's segments after s holds a hint, and so records a
// higher ID, as durably as a .next file would. An empty segment, which a failed Put leaves behind,
// does not count, because Open deletes it.
func (l *Log) hasLaterHint(owner string, s *segment) bool {
	return slices.ContainsFunc(l.owners[owner], func(x *segment) bool {
		return x.path > s.path && len(x.entries) > 0 && (!l.durable() || x.sync(x.size) == nil)
	})
}
