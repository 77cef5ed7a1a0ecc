package main

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
)

// disk abstracts the file system calls whose order determines what survives a power failure. Names
// are relative to the log directory.
type disk interface {
	ReadFile(name string) ([]byte, error)
	Create(name string) (file, error)
	Rename(from, to string) error
	Mkdir(name string, perm fs.FileMode) error
	RemoveAll(name string) error
	SyncDir(name string) error
}

type file interface {
	io.WriteCloser
	Sync() error
}

// osDisk implements disk using the real file system.
type osDisk struct{ *os.Root }

func (f osDisk) Create(name string) (file, error) { return f.Root.Create(name) }

func (f osDisk) SyncDir(name string) error { return fsyncDir(filepath.Join(f.Name(), name)) }

// fsyncDir makes file creations, renames and deletions in dir durable. It does nothing on systems
// that cannot sync directories.
func fsyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	err = d.Sync()
	// Windows denies access, and some Unix file systems return EINVAL.
	if errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, d.Close())
}

// servedDisk is a disk whose files are also being served. It waits for readers before replacing or
// deleting a file, because Windows can do neither while the file is open.
type servedDisk struct {
	disk
	mu *sync.RWMutex
}

func (d servedDisk) Rename(from, to string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.disk.Rename(from, to)
}

func (d servedDisk) RemoveAll(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.disk.RemoveAll(name)
}

// servedFiles is the server's side of a servedDisk, and shares its lock.
type servedFiles struct {
	fs.FS
	mu *sync.RWMutex
}

func (f servedFiles) ReadFile(name string) ([]byte, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return fs.ReadFile(f.FS, name)
}

// tempFile is the name under which a file is written before it is renamed into place.
const tempFile = "temporary"

// writer replaces files atomically, so that a power failure never leaves a partial file.
type writer struct {
	disk
	dirtyDirs []string        // directories whose entries have changed since the last sync
	knownDirs map[string]bool // directories that exist and will be durable after the next sync
}

func newWriter(d disk) writer { return writer{disk: d, knownDirs: map[string]bool{}} }

// write atomically replaces a file. The data is synced before write returns, but the rename is not
// durable until the next call to sync.
func (w *writer) write(name string, data []byte) error {
	if err := w.makeDir(path.Dir(name)); err != nil {
		return err
	}
	f, err := w.Create(tempFile)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	w.markDirty(path.Dir(name))
	return w.Rename(tempFile, name)
}

// makeDir creates a directory and its parents. It marks the parent dirty even if the directory
// already exists, because an earlier process may have been killed between creating and syncing it.
func (w *writer) makeDir(name string) error {
	if name == "." || w.knownDirs[name] {
		return nil
	}
	if err := w.makeDir(path.Dir(name)); err != nil {
		return err
	}
	if err := w.Mkdir(name, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	w.markDirty(path.Dir(name))
	w.knownDirs[name] = true
	return nil
}

// syncDir creates a directory if necessary, and makes both it and its entries durable.
func (w *writer) syncDir(name string) error {
	if err := w.makeDir(name); err != nil {
		return err
	}
	w.markDirty(name)
	return w.sync()
}

// markDirty adds dir to the directories that the next sync flushes.
func (w *writer) markDirty(dir string) {
	if !slices.Contains(w.dirtyDirs, dir) {
		w.dirtyDirs = append(w.dirtyDirs, dir)
	}
}

// sync flushes the dirty directories, making all earlier writes durable.
func (w *writer) sync() error {
	for _, dir := range w.dirtyDirs {
		if err := w.SyncDir(dir); err != nil {
			return err
		}
	}
	w.dirtyDirs = nil
	return nil
}
