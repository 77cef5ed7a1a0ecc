package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/distkit/distkit/merkle/tlog"
	"golang.org/x/mod/sumdb/note"
)

// The layout of the log directory. Everything under publicDir is safe to serve.
const (
	publicDir      = "public"
	checkpointFile = publicDir + "/checkpoint"
	batchFile      = "batch" // the latest batch of entries and the checkpoint that includes them
)

// maxBatch is the maximum number of entries published together. A batch must fit in one bundle.
const maxBatch = tlog.TileWidth

// A Log is a signed transparency log stored in a directory. A log must never sign two conflicting
// histories, so each batch of entries is made durable before any of it is published:
//
//  1. Write the batch and the unsigned checkpoint that includes it, and sync.
//  2. Write the new tiles and bundles, and sync.
//  3. Sign and replace the checkpoint, and sync.
//
// After a crash, openLog republishes the last batch. This produces identical files and the same
// checkpoint, so it is safe even if readers saw them before the crash.
//
// A Log is not safe for concurrent use.
type Log struct {
	files    writer
	signer   note.Signer
	appender *tlog.Appender
	failed   error // sticky disk error; the stored state is unknown until the log is reopened
}

// openLog opens the log on d, or creates one if the directory is empty.
func openLog(d disk, signer note.Signer, verifier note.Verifier) (*Log, error) {
	l := &Log{files: newWriter(d), signer: signer}
	// The previous process may have been killed before it synced the renames of the batch and the
	// checkpoint. Make them durable now, since readers may already have seen that checkpoint.
	if err := l.files.syncDir(publicDir); err != nil {
		return nil, err
	}
	last, err := l.lastBatch()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", batchFile, err)
	}

	head := tlog.Checkpoint{Origin: signer.Name(), Root: tlog.EmptyRoot()}
	signed, err := d.ReadFile(checkpointFile)
	if errors.Is(err, fs.ErrNotExist) && last == nil {
		err = l.sign(head) // a new log
	} else if err == nil {
		head, err = openCheckpoint(signed, verifier)
	}
	if err != nil {
		return nil, err
	}

	l.appender, err = tlog.OpenAppender(head.Size, head.Root, func(name string) ([]byte, error) {
		return d.ReadFile(path.Join(publicDir, name))
	})
	if err != nil {
		return nil, err
	}
	if last != nil && last.head.Size > head.Size {
		err = l.recoverBatch(last)
	}
	return l, err
}

// openCheckpoint verifies and parses a signed checkpoint. It returns an error if the signature is
// invalid or the checkpoint belongs to another log.
func openCheckpoint(signed []byte, verifier note.Verifier) (tlog.Checkpoint, error) {
	var head tlog.Checkpoint
	n, err := note.Open(signed, note.VerifierList(verifier))
	if err != nil {
		return head, fmt.Errorf("checkpoint: %w", err)
	}
	if err := head.UnmarshalText([]byte(n.Text)); err != nil {
		return head, err
	}
	if head.Origin != verifier.Name() {
		return head, fmt.Errorf("checkpoint is for the log %.100q, want %q", head.Origin, verifier.Name())
	}
	return head, nil
}

// A pendingBatch is a batch of entries and the checkpoint that includes them.
type pendingBatch struct {
	head    tlog.Checkpoint
	entries [][]byte
}

// lastBatch returns the stored batch, which may not have been published yet. It returns
// nil if there is none.
func (l *Log) lastBatch() (*pendingBatch, error) {
	data, err := l.files.ReadFile(batchFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var p pendingBatch
	text, bundle, _ := bytes.Cut(data, []byte("\n\n"))
	if err := p.head.UnmarshalText(append(bytes.Clone(text), '\n')); err != nil {
		return nil, err
	}
	p.entries, err = tlog.ParseBundle(bundle)
	return &p, err
}

// recoverBatch publishes a batch that the previous process stored but did not finish publishing.
func (l *Log) recoverBatch(p *pendingBatch) error {
	if first := p.head.Size - uint64(len(p.entries)); first != l.appender.Size() {
		return fmt.Errorf("the checkpoint has %d entries, but the last batch begins after %d: the files are from different times", l.appender.Size(), first)
	}
	if err := l.append(p.entries); err != nil {
		return err
	}
	if root := l.appender.Root(); root != p.head.Root {
		return fmt.Errorf("the last batch produces the root %v, want %v", root, p.head.Root)
	}
	return l.publish()
}

// Add publishes up to maxBatch entries and returns the index of the first. If it succeeds, the
// entries are durable. After a disk error, they may or may not have been published, and the log
// must be reopened.
func (l *Log) Add(entries ...[]byte) (first uint64, err error) {
	if l.failed != nil {
		return 0, l.failed
	}
	if len(entries) == 0 || len(entries) > maxBatch {
		return 0, fmt.Errorf("batch has %d entries, want 1 to %d", len(entries), maxBatch)
	}
	var bundle []byte
	for _, entry := range entries {
		if bundle, err = tlog.AppendEntry(bundle, entry); err != nil {
			return 0, err
		}
	}
	first = l.appender.Size()
	if err := l.add(entries, bundle); err != nil {
		l.failed = fmt.Errorf("the log must be reopened after an error: %w", err)
	}
	return first, l.failed
}

// add performs the three steps described on Log. The entries must already be validated and encoded
// in bundle.
func (l *Log) add(entries [][]byte, bundle []byte) error {
	if err := l.append(entries); err != nil {
		return err
	}
	text, err := l.head().MarshalText()
	if err != nil {
		return err
	}
	if err := l.files.write(batchFile, slices.Concat(text, []byte("\n"), bundle)); err != nil {
		return err
	}
	if err := l.files.sync(); err != nil {
		return err
	}
	return l.publish()
}

func (l *Log) append(entries [][]byte) error {
	for _, entry := range entries {
		if _, err := l.appender.Append(entry); err != nil {
			return err
		}
	}
	return nil
}

// head returns an unsigned checkpoint that covers all appended entries.
func (l *Log) head() tlog.Checkpoint {
	return tlog.Checkpoint{Origin: l.signer.Name(), Size: l.appender.Size(), Root: l.appender.Root()}
}

// publish writes the tiles and bundles changed by the new entries, and then the signed checkpoint.
func (l *Log) publish() error {
	if err := l.appender.Flush(l.writeTile); err != nil {
		return err
	}
	if err := l.files.sync(); err != nil {
		return err
	}
	return l.sign(l.head())
}

// writeTile writes a tile or bundle. When it writes a full one, it also removes the partial
// versions of the preceding one. Readers with an old checkpoint use the full version instead.
func (l *Log) writeTile(name string, data []byte) error {
	t, err := tlog.ParseTilePath(name)
	if err != nil {
		return err
	}
	if t.Width == tlog.TileWidth && t.Index > 0 {
		partial := tlog.Tile{Level: t.Level, Index: t.Index - 1, Width: 1}
		if err := l.files.RemoveAll(path.Join(publicDir, path.Dir(partial.Path()))); err != nil {
			return err
		}
	}
	return l.files.write(path.Join(publicDir, name), data)
}

// sign signs head and publishes it as the current checkpoint.
func (l *Log) sign(head tlog.Checkpoint) error {
	text, err := head.MarshalText()
	if err != nil {
		return err
	}
	signed, err := note.Sign(&note.Note{Text: string(text)}, l.signer)
	if err != nil {
		return err
	}
	if err := l.files.write(checkpointFile, signed); err != nil {
		return err
	}
	return l.files.sync()
}
