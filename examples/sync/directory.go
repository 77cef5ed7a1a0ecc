package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/merkle"
)

// rows holds file contents, indexed by name hash and then by name. The hash is the file's position
// in the Merkle tree, and a sync session reports the positions that differ. Files whose hashes
// collide share a position and are sent together.
type rows map[uint64]map[string][]byte

// modes maps names to file types and permissions.
type modes map[string]fs.FileMode

// directory is a scanned directory with a Merkle tree of its regular files. The os.Root rejects
// paths that escape the directory.
type directory struct {
	*os.Root
	files rows
	modes modes // all entries, including directories and links
	tree  *merkle.Tree
}

// open scans a directory. The caller must close the result.
func open(name string) (*directory, error) {
	tree, err := merkle.NewTree()
	if err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(name)
	if err != nil {
		return nil, err
	}
	d := &directory{Root: root, files: rows{}, modes: modes{}, tree: tree}
	if err := d.scan("."); err != nil {
		return nil, errors.Join(err, root.Close())
	}
	return d, nil
}

// openTarget is like open, but treats a missing directory as empty. Call create before writing.
func openTarget(name string) (*directory, error) {
	if _, err := os.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
		return open(name)
	}
	tree, err := merkle.NewTree()
	return &directory{tree: tree}, err
}

// create creates the directory with the source's permissions if openTarget did not find it. As with
// cp and rsync, its parent must exist.
func (d *directory) create(name string, source modes) (err error) {
	if d.Root != nil {
		return nil
	}
	if err := os.Mkdir(name, source["."].Perm()|0o700); err != nil {
		return fmt.Errorf("TO is %q, want a directory, or a new name in an existing one: %w", name, err)
	}
	d.Root, err = os.OpenRoot(name)
	return err
}

// Close closes the directory, if it exists.
func (d *directory) Close() error {
	if d.Root == nil {
		return nil
	}
	return d.Root.Close()
}

// scan adds a file, or recursively a directory, without following symbolic links. It does not use
// fs.WalkDir, which rejects names that are not valid UTF-8.
func (d *directory) scan(name string) error {
	info, err := d.Lstat(name)
	if err != nil {
		return err
	}
	d.modes[name] = info.Mode()
	switch {
	case info.Mode().IsRegular():
		data, err := d.ReadFile(name)
		h := distkit.HashString(name)
		if d.files[h] == nil {
			d.files[h] = map[string][]byte{}
		}
		d.files[h][name] = data

		// XOR the digests of all files at a position, so that scan order does not matter.
		others, _ := d.tree.Get(h)
		d.tree.PutHash(h, others^distkit.Hash(append([]byte(name+"\x00"), data...)))
		return err
	case info.IsDir():
		f, err := d.Open(name)
		if err != nil {
			return err
		}
		children, err := f.Readdirnames(0)
		err = errors.Join(err, f.Close())
		for _, child := range children {
			err = errors.Join(err, d.scan(path.Join(name, child)))
		}
		return err
	}
	return nil
}

// write stores a file with the source's permissions, but never grants the group or others more
// access than the file it replaces did. It renames a temporary file into place, so it never writes
// through a symbolic or hard link, and an interruption cannot leave the destination partially
// written.
func (d *directory) write(name string, data []byte, source modes) error {
	if err := d.mkdir(path.Dir(name), source); err != nil {
		return err
	}
	perm := source[name].Perm()
	if old, err := d.Lstat(name); err == nil {
		if !old.Mode().IsRegular() {
			return fmt.Errorf("it is %s locally", describeType(old.Mode()))
		}
		perm &= old.Mode() | 0o700
	}
	temporary := path.Join(path.Dir(name), ".sync-"+rand.Text())
	defer d.Remove(temporary)
	if err := errors.Join(d.WriteFile(temporary, data, 0o600), d.Chmod(temporary, perm)); err != nil {
		return err
	}
	return d.Rename(temporary, name)
}

// mkdir creates a directory and its parents. Unlike MkdirAll, it fails if any of them is a symbolic
// link.
func (d *directory) mkdir(name string, source modes) error {
	if parent := path.Dir(name); parent != name {
		if err := d.mkdir(parent, source); err != nil {
			return err
		}
	}
	info, err := d.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return d.Mkdir(name, source[name].Perm()|0o700)
	}
	if err == nil && !info.IsDir() {
		return fmt.Errorf("%s is %s locally", displayName(name), describeType(info.Mode()))
	}
	return err
}

// isSpecial reports whether an entry is neither a regular file nor a directory. Such entries are
// not copied.
func isSpecial(mode fs.FileMode) bool { return !mode.IsRegular() && !mode.IsDir() }

func describeType(mode fs.FileMode) string {
	switch mode.Type() {
	case 0:
		return "a file"
	case fs.ModeDir:
		return "a directory"
	case fs.ModeSymlink:
		return "a link"
	}
	return "a special file"
}
