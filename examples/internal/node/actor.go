package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/merkle"
)

// Each write is identified by an actor, the ID of its coordinator, and by that actor's write
// counter for the key. If two writes share an actor and a counter, one of them is lost.
//
// A node takes the last counter from its local copy of the key, which can be out of date after a
// crash, a disk replacement or a restore from backup. It therefore usually starts with a new actor.
// It reuses the old one only if it shut down gracefully, its data has not changed, and the other
// nodes confirm that it has not run since (see boot.go). A running node also changes its actor when
// it hands over a value that it wrote (see collector.beforeShrink).

func (n *Node) newActor() string { return n.platform.Actor(n.name) + trackedMark }

// savedActor is the state that a graceful shutdown saves so that the next start can reuse the
// actor.
type savedActor struct {
	actor string
	floor uint64 // new writes to keys without a local copy must use a higher counter
	boot  string // boot ID of the process that saved the actor
}

// takeSavedActor reads and deletes the actor file at path. It returns the zero value if the file
// does not exist, or if it was saved for different data than held, the node's current Merkle
// summary.
func takeSavedActor(path string, held merkle.Summary) (saved savedActor, err error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return savedActor{}, nil
	}
	if err != nil {
		return savedActor{}, err
	}

	saved, summary, ok := parseSavedActor(string(b))
	if !ok {
		return savedActor{}, fmt.Errorf("%s holds %q, want an id, a number, a summary and a boot id", path, b)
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

// actorFilePattern matches an actor, a floor, a summary and a boot ID. Both IDs start with the node's
// name, which may contain spaces. Earlier releases saved no boot ID, and the first release saved no
// summary either. Without a boot ID, the other nodes cannot confirm the actor.
var actorFilePattern = regexp.MustCompile(`(?s)^(.+?) (\d+)(?: (\d+:[0-9a-f]+)(?: (.+?))?)?\s*$`)

func parseSavedActor(text string) (saved savedActor, summary string, ok bool) {
	fields := actorFilePattern.FindStringSubmatch(text)
	if fields == nil {
		return savedActor{}, "", false
	}
	floor, err := strconv.ParseUint(fields[2], 10, 64)
	return savedActor{actor: fields[1], floor: floor, boot: fields[4]}, fields[3], err == nil
}

// saveActor writes the file that takeSavedActor reads at the next start.
func saveActor(path, actor string, floor uint64, held merkle.Summary, boot string) error {
	return storage.WriteFile(path, fmt.Appendln(nil, actor, floor, summaryName(held), boot))
}

func summaryName(s merkle.Summary) string { return fmt.Sprintf("%d:%x", s.Count, s.Sum) }
