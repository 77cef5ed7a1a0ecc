package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/merkle"
)

// The version of a write names an actor, which is an id of the node that coordinated it, and
// the number of that actor's write of the key. If two writes get the same number, one of them
// is lost. A node finds the last number in its copy of the key. That copy can be too old:
// after a crash the other nodes may have a later one, a new disk is empty, and a backup is
// from the past. So a node usually starts with a new actor. It keeps the old one only if it
// stopped in order, holds the same copies as it did then, and the other nodes confirm that it
// has not run since (boot.go).

// savedActor is what a node that stops in order stores for its next start.
type savedActor struct {
	actor string
	floor uint64 // writes of keys that the node does not hold need a higher number
	boot  string // the boot id of the process that saved the actor
}

// takeSavedActor reads and removes the file at path. It returns the zero value if there is no
// file, or if the node's copies, which held summarizes, have changed since the file was saved.
func takeSavedActor(path string, held merkle.Summary) (saved savedActor, err error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return savedActor{}, nil
	}
	if err != nil {
		return savedActor{}, err
	}

	// Files of earlier releases have no boot id, and files of the first release have no summary
	// either. Other nodes cannot confirm an actor without a boot id.
	var summary string
	if n, err := fmt.Sscan(string(b), &saved.actor, &saved.floor, &summary, &saved.boot); n < 2 {
		return savedActor{}, fmt.Errorf("%s holds %q, want an id, a number, a summary and a boot id: %w", path, b, err)
	}
	if summary != summaryName(held) {
		// The data was lost, or is older than this file.
		saved = savedActor{}
	}

	if err := os.Remove(path); err != nil {
		return savedActor{}, err
	}
	return saved, storage.SyncDir(filepath.Dir(path))
}

// saveActor stores the actor for the next start.
func saveActor(path, actor string, floor uint64, held merkle.Summary, boot string) error {
	return storage.WriteFile(path, fmt.Appendln(nil, actor, floor, summaryName(held), boot))
}

func summaryName(s merkle.Summary) string { return fmt.Sprintf("%d:%x", s.Count, s.Sum) }
