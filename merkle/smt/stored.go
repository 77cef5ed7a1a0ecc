package smt

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math"

	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/internal/options"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/internal/merklehash"
)

// StoredMap is a [Map] that is stored in your database: any store of bytes under short
// names, such as a table, a bucket or a folder. Opening it reads one page, however large
// the map is, and later calls read the pages that they need. [StoredMap.Flush] writes the
// pages that changed: in a map of ten million keys, 4 KB for one key.
//
// Keep the pages in the same database as the values, and write both in one transaction, so
// that they always match. Each page is checked against its hash in the page above, so
// damage leads to an error and never to a wrong answer.
//
// Only one goroutine at a time may use a StoredMap. The zero StoredMap has no database. It
// is empty, and its methods that change it panic.
type StoredMap struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	_     nocopy.Lock
	read  pageReader
	m     *Map // a subtree that has not been read yet is a node with only its hash
	saved *Map // the map as it was at the last Flush
	pages int  // number of pages read or made since the memory was last released

	// Flush cannot know whether its transaction commits. Until read shows that it did, the
	// pages stay in memory, and each further Flush writes them again.
	unconfirmed map[string]bool      // names of these pages
	roots       map[merkle.Hash]bool // the last confirmed root, and those flushed since
	flushed     bool                 // set by Flush; the next change reads the root page and clears it
	behind      bool                 // set by confirm if the database lacks the last Flush, which must then be repeated

	config `yaml:"-"` // yaml.v3 panics at an embedded struct that is not exported
}

type config struct {
	given options.Given
	cache int // if there are more pages, and no changes wait for a Flush, all are released
}

// Option configures [OpenStored] and [StoreMap].
type Option func(*config)

// WithCache (StoredMap) sets the number of pages that are kept in memory, about 2 KB each.
// Default: 65,536. If more pages are in memory, all of them are released as soon as no
// changes wait for a [StoredMap.Flush] or for its commit, at the next call that takes a key.
func WithCache(pages int) Option {
	return func(c *config) {
		c.cache = pages
		if pages < 1 {
			c.given.Fail("cache is %d pages, want at least 1", pages)
		}
	}
}

// OpenStored opens a stored map. It calls read with the names of pages, such as "root" and
// "3fa", and read returns their content. For a page that does not exist, read returns no
// bytes, or fs.ErrNotExist. If there is no page "root", the map is new and empty. Compare
// [StoredMap.Root] with the root that you published last.
func OpenStored(read func(page string) ([]byte, error), opts ...Option) (*StoredMap, error) {
	if read == nil {
		return nil, errors.New("smt: read is nil, want a function that reads a page")
	}
	s := &StoredMap{read: read, config: config{cache: 1 << 16}}
	if err := options.Apply("smt", "OpenStored", &s.config, &s.given, nil, 0, opts); err != nil {
		return nil, err
	}
	m, err := s.read.open()
	if err != nil {
		return nil, err
	}
	s.m = m
	s.saved = m.Snapshot()
	s.roots = map[merkle.Hash]bool{m.Root(): true}
	return s, nil
}

// open returns the map that the database has now. It reads only the root page.
func (read pageReader) open() (*Map, error) {
	data, err := read.page(rootPage)
	if data == nil {
		return &Map{partial: true}, err
	}
	h := merklehash.Get()
	defer h.Put()
	root, keys, err := parsePage(data, h, new(merkle.Hash), 0)
	if err != nil {
		return nil, fmt.Errorf("%w, in page %s", err, rootPage)
	}
	if root == nil || keys == 0 || keys > math.MaxInt {
		return nil, corrupt("page %s has no keys", rootPage)
	}
	return &Map{root: root, len: int(keys), family: new(family), hash: root.hashAt(h, 0), partial: true}, nil
}

// StoreMap returns a StoredMap with the keys of m. The next Flush writes all of them. The
// database must not contain a map yet.
func StoreMap(m *Map, read func(page string) ([]byte, error), opts ...Option) (*StoredMap, error) {
	s, err := OpenStored(read, opts...)
	if err != nil {
		return nil, err
	}
	if s.Len() > 0 {
		return nil, fmt.Errorf("smt: the database already has a map of %d keys, want none", s.Len())
	}
	m.settle()
	s.m = m.Snapshot()
	s.m.partial = true
	return s, nil
}

// confirm reads the root page to learn whether the last Flush was committed.
func (s *StoredMap) confirm() error {
	stored, err := s.read.open()
	if err != nil {
		return err
	}
	root := stored.Root()
	if !s.roots[root] {
		return fmt.Errorf("smt: the database has the root %v, want %v; open the map again: %w", root, s.saved.Root(), merkle.ErrProof)
	}
	s.behind = root != s.saved.Root()
	if !s.behind {
		clear(s.roots)
		s.roots[root] = true
		s.unconfirmed = nil
	}
	return nil
}

// trim releases the pages in memory if there are too many and the database has all of them.
func (s *StoredMap) trim() error {
	if s.pages <= s.cache || s.m.root == nil || s.m.root != s.saved.root {
		return nil
	}
	if len(s.unconfirmed) > 0 {
		if err := s.confirm(); err != nil || s.behind {
			return err
		}
	}
	s.release()
	return nil
}

// beforeChange confirms the last Flush, once, and trims the memory. Flush itself does not
// read, because its caller may hold the only connection to the database, or its lock.
func (s *StoredMap) beforeChange() error {
	if s.flushed {
		if err := s.confirm(); err != nil {
			return err
		}
		s.flushed = false
	}
	return s.trim()
}

// load reads the pages on path that are not in memory.
func (s *StoredMap) load(path *merkle.Hash) error {
	if s.m == nil {
		return nil
	}
	for n := s.m.root; n != nil && !n.isLeaf(); n = n.child[n.side(path)] {
		for n.unread() {
			if shared(&n.path, path, int(n.bit)) < int(n.bit) {
				return nil // the key is not in this subtree
			}
			if err := s.read.fill(n); err != nil {
				return err
			}
			s.pages++
		}
		if n.isLeaf() {
			return nil
		}
	}
	return nil
}

// release removes all pages from memory. They are read again when they are needed.
func (s *StoredMap) release() {
	root := &node{bit: 0, hash: [2]merkle.Hash{s.m.Root()}, known: [2]bool{true, true}}
	s.m.root = root
	s.saved.root = root
	s.pages = 0
}

// tree returns the map for a method that only reads it.
func (s *StoredMap) tree() *Map {
	if s.m == nil {
		return new(Map)
	}
	return s.m
}

// opened returns the map for a method that changes it.
func (s *StoredMap) opened(method string) *Map {
	if s.m == nil {
		panic("smt: " + method + " on a StoredMap that OpenStored did not make")
	}
	return s.m
}

// Len returns the number of keys.
func (s *StoredMap) Len() int { return s.tree().Len() }

// Root returns the root hash, as [Map.Root] does. It reads no pages.
func (s *StoredMap) Root() merkle.Hash { return s.tree().Root() }

// Get returns the SHA-256 hash of the value of key, and whether the map has the key. If a
// page cannot be read, it returns the error of the read function. If a page is damaged or
// missing, it returns merkle.ErrCorrupt or merkle.ErrProof.
func (s *StoredMap) Get(key []byte) (value merkle.Hash, ok bool, err error) {
	path := pathOf(key)
	if err := s.trim(); err != nil {
		return merkle.Hash{}, false, err
	}
	if err := s.load(&path); err != nil {
		return merkle.Hash{}, false, err
	}
	value, ok = s.tree().get(&path)
	return value, ok, nil
}

// Set sets the value of key, as [Map.Set] does. It returns the errors of [StoredMap.Get].
// After an error, the map is unchanged.
func (s *StoredMap) Set(key, value []byte) error {
	path := pathOf(key)
	if err := s.beforeChange(); err != nil {
		return err
	}
	if err := s.load(&path); err != nil {
		return err
	}
	v := merkle.Hash(sha256.Sum256(value))
	s.opened("Set").set(&path, &v)
	return nil
}

// Delete removes key from the map and reports whether it was there. It returns the errors
// of [StoredMap.Get]. After an error, the map is unchanged.
func (s *StoredMap) Delete(key []byte) (present bool, err error) {
	path := pathOf(key)
	if err := s.beforeChange(); err != nil {
		return false, err
	}
	if err := s.load(&path); err != nil {
		return false, err
	}
	return s.opened("Delete").delete(&path), nil
}

// Prove returns a proof for key, as [Map.Prove] does. It returns the errors of
// [StoredMap.Get].
func (s *StoredMap) Prove(key []byte) (Proof, error) {
	path := pathOf(key)
	if err := s.trim(); err != nil {
		return Proof{}, err
	}
	if err := s.load(&path); err != nil {
		return Proof{}, err
	}
	return s.tree().prove(&path), nil
}

// Flush calls write with each page that has changed since the last Flush. If data is nil,
// write must delete the page, if it exists. Write all pages of a Flush in one transaction,
// because writing only some of them would damage the map. Without transactions, write them
// to one file first and copy the pages from there; after a crash, copy them again. If write
// fails, Flush returns its error, and the next Flush writes all of these pages again.
//
// If the transaction fails to commit, the map keeps its changes. To drop them, open the map
// again. To retry, repeat the calls of Set and Delete: the first of them reads the root page
// and sees that the Flush is missing, and the next Flush writes its pages again. Flush alone
// is no retry, because it never reads.
//
// If read sees uncommitted writes, and the map was used between Flush and the rollback,
// open the map again. Otherwise its next change returns merkle.ErrProof or, if it has
// unflushed changes, its next Flush damages the stored map.
func (s *StoredMap) Flush(write func(page string, data []byte) error) error {
	s.opened("Flush").settle()
	if s.m.root == s.saved.root && !s.behind {
		return nil
	}
	now := s.m.Snapshot()
	w := pageWriter{write: write, again: s.unconfirmed, written: map[string]bool{}, keys: now.len, hasher: merklehash.Get()}
	defer w.hasher.Put()
	if err := w.subtree(s.saved.root, now.root, merkle.Hash{}, 0); err != nil {
		return err
	}
	s.saved = now
	s.unconfirmed = w.written
	s.flushed = true
	s.behind = false
	s.roots[now.Root()] = true
	s.pages += w.made
	return nil
}

// pageWriter writes the pages in which two versions of a map differ.
type pageWriter struct {
	write   func(page string, data []byte) error
	again   map[string]bool // pages to write even if they do not differ, with all pages above them
	written map[string]bool // pages that this Flush has written or deleted
	made    int             // pages that only the new version has
	keys    int             // the number of keys in the new version
	hasher  *merklehash.Hasher
}

// subtree writes the changed pages of the subtree on path at depth at. Versions share the
// nodes that did not change, so subtree skips them.
func (w *pageWriter) subtree(old, now *node, path merkle.Hash, at int) error {
	same := old == now || !old.hasPage(at) && !now.hasPage(at)
	if same && (len(w.again) == 0 || at > depth-pageLevels || !w.again[pageName(&path, at)]) {
		return nil
	}
	was, is := old.slots(at), now.slots(at)
	for i := range is {
		if err := w.subtree(was[i], is[i], slotPath(&path, at, i), at+pageLevels); err != nil {
			return err
		}
	}
	var data []byte
	if now.hasPage(at) {
		data = encodePage(w.hasher, &is, at, w.keys)
		if !old.hasPage(at) {
			w.made++
		}
	}
	name := pageName(&path, at)
	if err := w.write(name, data); err != nil {
		return fmt.Errorf("smt: writing page %s: %w", name, err)
	}
	w.written[name] = true
	return nil
}

// hasPage reports whether the subtree at depth at has its own page. A single leaf is stored
// in the page above, if there is one.
func (n *node) hasPage(at int) bool { return n != nil && (at == 0 || !n.isLeaf()) }
