package lru

import (
	"hash/maphash"
	"math/bits"
	"math/rand/v2"
	"reflect"
	"sync/atomic"

	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/lru/internal/paged"
)

// table is an open-addressing index from keys to nodes, a Swiss table: eight slots form a
// group, and one operation on a word tests them all. It holds neither pointers nor keys.
//
//	group:  control word                eight node numbers
//	        [c7 c6 c5 c4 c3 c2 c1 c0]   [n0 n1 n2 n3 n4 n5 n6 n7]
//
//	control byte:  0000 0000  empty
//	               0000 0001  deleted
//	               1hhh hhhh  full, with the lowest seven bits of the hash
//
// A look-up begins at the group that the highest bits of the hash choose, and goes from
// group to group until it finds the key or a group with an empty slot.
//
// The number of groups need not be a power of two, because a multiplication chooses the
// group. So a table takes what the capacity needs: 8 bytes per entry.
//
// An attacker who sees hashes can choose keys whose searches all begin at one group. So
// when the table has to put an entry far from there, it draws a secret and mixes the hashes
// with it from then on; Hash returns the same values as before. Chance alone never causes
// that in a table that does not grow, because at most five eighths of its slots are full.
//
// In a shared table, goroutines look up keys while another one changes it. There the last
// slot of each group holds no node but a version (a sequence lock): a removal adds 2 to it,
// and a new value adds 1 before and 1 after. Shared fields are written by atomic stores, and
// a rebuild allocates new groups.
//
// A large table is rebuilt in steps, as the dictionary of Redis is, so that no call takes long.
// Each insert moves the entries of some groups from the old array to the new one, and a look-up
// that finds nothing in the new array searches the old one.
type table struct {
	groups
	used     int // slots that are not empty
	live     int // slots that are full
	shared   bool
	cooldown uint64 // see rekey
	moved    int    // groups of old without entries, from the first on
	purged   uint32 // the last group that purge has visited
}

// groups is the array of a table.
type groups struct {
	paged.Sparse[group]
	count  int
	secret uint64  // 0 until rekey draws one
	old    *groups // the array before the rebuild in progress, or nil
}

// mostGroupsInBlock is the number of groups above which a table is in pages. They take memory
// when they get their first entry, so no insertion has to wait for the memory of the whole table. It is a
// variable for tests.
var mostGroupsInBlock = 1 << 18

type group struct {
	control uint64
	nodes   [groupSize]uint32
}

const (
	groupSize = 8
	loadFull  = 5  // entries a group on average, at most
	loadUsed  = 7  // the same with deleted slots: more would slow look-ups
	farthest  = 64 // an entry beyond so many full groups is far

	lowBits  = 0x0101010101010101 // the lowest bit of each byte
	highBits = 0x8080808080808080 // the highest bit of each byte

	controlDeleted = 1

	versionSlot    = groupSize - 1
	controlVersion = controlDeleted << (8 * versionSlot) // neither full nor empty
)

// tag returns the control byte of a full slot whose key has that hash.
func tag(hash uint32) uint64 { return 0x80 | uint64(hash)&0x7f }

func (g *group) match(tag uint64) uint64 { return matches(g.control, tag) }

// matches returns a high bit for every byte of the control word that equals tag. With a tag
// of 0x85, for example:
//
//	control            00 01 93 84 85 85 01 00
//	x = control ^ tag  85 84 16 01 00 00 84 85   a match becomes 00
//	x - lowBits        84 83 14 ff fe ff 83 84   a borrow sets the high bit of 00
//	&^ x & highBits    00 00 00 80 80 80 00 00   and only there was it clear before
//
// The borrow carries into the next byte, so an 01 above a match counts too. That is another
// full slot, because x is 01 only for a tag that differs in the lowest bit, and the caller
// compares the keys anyway.
func matches(control, tag uint64) uint64 {
	x := control ^ tag*lowBits
	return (x - lowBits) &^ x & highBits
}

func (g *group) empties() uint64 { return empties(g.control) }

// empties returns a high bit for every empty slot. A control byte has its highest bit set if
// the slot is full. If it is deleted, the lowest one is set, which the shift makes the highest:
//
//	control                             00 01 93
//	control << 7                        00 c9 80
//	^(control | control<<7) & highBits  80 00 00
func empties(control uint64) uint64 { return ^(control | control<<7) & highBits }

// vacant returns a high bit for every slot that is empty or deleted, which is one whose
// control byte has none.
func (g *group) vacant() uint64 { return ^g.control & highBits }

// slot returns the number of the first slot in a result of the functions above.
func slot(matches uint64) int { return bits.TrailingZeros64(matches) / 8 & (groupSize - 1) }

// spread returns the hash that g uses instead of the given one. If there is a secret, it is
// mixed in.
func (g *groups) spread(hash uint32) uint32 { return spread(g.secret, hash) }

func spread(secret uint64, hash uint32) uint32 {
	if secret == 0 {
		return hash
	}
	return uint32(hash64.Mix(uint64(hash), secret))
}

// start returns the group where the search for a hash begins, after spread.
func (g *groups) start(hash uint32) uint32 { return startOf(g.count, hash) }

func startOf(groups int, hash uint32) uint32 { return uint32(uint64(hash) * uint64(groups) >> 32) }

func (g *groups) next(i uint32) uint32 { return nextOf(g.count, i) }

func nextOf(groups int, i uint32) uint32 {
	if i++; int(i) < groups {
		return i
	}
	return 0
}

// insert adds a node whose key the table does not have. There must be an empty slot: see
// fits. It reports whether the slot is far from where a search begins.
func (t *table) insert(hash, node uint32) (far bool) {
	hash = t.spread(hash)
	usable := uint64(1<<64 - 1)
	if t.shared {
		usable = 1<<(8*versionSlot) - 1
	}
	i, passed := t.start(hash), 0
	g := t.At(i)
	vacant := g.vacant() & usable
	for ; vacant == 0; passed++ {
		i = t.next(i)
		g = t.At(i)
		vacant = g.vacant() & usable
	}
	if len(t.Block) == 0 {
		g = t.Own(i)
	}
	s := slot(vacant)
	if g.control>>(8*s)&0xff == 0 {
		t.used++
	}
	control := g.control&^(0xff<<(8*s)) | tag(hash)<<(8*s)
	if t.shared {
		atomic.StoreUint32(&g.nodes[s], node)
		atomic.StoreUint64(&g.control, control|controlVersion)
	} else {
		g.control, g.nodes[s] = control, node
	}
	t.live++
	return passed > farthest
}

// rekey returns a new secret for a rebuild. It refuses if the entries that were inserted
// since the last secret are fewer than half of the table. So an attacker cannot make the
// rebuilds expensive. inserts is the number of all inserts so far.
func (t *table) rekey(inserts uint64) (secret uint64, ok bool) {
	age := inserts + uint64(t.live) // in shadow caches, which do not count inserts, live grows
	if age < t.cooldown {
		return 0, false
	}
	t.cooldown = age + uint64(t.live)/2
	return rand.Uint64() | 1, true
}

// startMove makes an array of that many groups, and leaves the entries in the old one.
func (t *table) startMove(count int, secret uint64) {
	live, old := t.live, t.groups
	t.groups = groups{secret: secret}
	t.reset(count)
	t.live, t.old, t.moved = live, &old, 0
}

// takeGroup removes the entries of the next group of the old table and returns their nodes. Their
// slots become deleted and not empty, so searches for entries of later groups still pass.
func (t *table) takeGroup() (nodes [groupSize]uint32, n int) {
	g := t.old.At(uint32(t.moved))
	nodes, n = g.entries()
	full := g.control & highBits
	control := g.control&^(full>>7*0xff) | full>>7*controlDeleted
	if t.shared { // somebody may still read it
		atomic.StoreUint64(&g.control, control)
	} else {
		g.control = control
	}
	t.live -= n
	if t.moved++; t.moved == t.old.count {
		t.old = nil
	}
	return nodes, n
}

// emptyGroup makes all slots of g empty and returns the nodes that it had.
func (t *table) emptyGroup(g *group) (nodes [groupSize]uint32, n int) {
	nodes, n = g.entries()
	if g.control != 0 { // otherwise its page may have no memory of its own yet
		t.used -= groupSize - bits.OnesCount64(g.empties())
		t.live -= n
		g.control = 0
	}
	return nodes, n
}

// entries returns the nodes in the full slots of g, and their number.
func (g *group) entries() (nodes [groupSize]uint32, n int) {
	for m := g.control & highBits; m != 0; m &= m - 1 {
		nodes[n] = g.nodes[slot(m)]
		n++
	}
	return nodes, n
}

// of returns the group and the slot of a node, which the table must have, and whether the
// group belongs to the old array.
func (t *table) of(hash, node uint32) (g *group, s int, old bool) {
	if block := t.Block; len(block) > 0 && t.old == nil { // faster than the loop for all cases
		spread := t.spread(hash)
		for i := startOf(len(block), spread); ; i = nextOf(len(block), i) {
			g = &block[i]
			for m := g.match(tag(spread)); m != 0; m &= m - 1 {
				if s = slot(m); g.nodes[s] == node {
					return g, s, false
				}
			}
		}
	}
	for array := &t.groups; ; array, old = array.old, true {
		spread := array.spread(hash)
		for i := array.start(spread); ; i = array.next(i) {
			g = array.At(i)
			for m := g.match(tag(spread)); m != 0; m &= m - 1 {
				if s = slot(m); g.nodes[s] == node {
					return g, s, old
				}
			}
			if g.empties() != 0 {
				break
			}
		}
	}
}

// remove takes the node out. If its group has an empty slot, every search ends there, and
// the slot becomes empty too. Otherwise searches must continue past the slot, so it
// becomes deleted.
func (t *table) remove(hash, node uint32) {
	g, s, old := t.of(hash, node)
	t.live--
	control := g.control &^ (0xff << (8 * s))
	if g.empties() != 0 {
		if !old {
			t.used--
		}
	} else {
		control |= controlDeleted << (8 * s)
	}
	if t.shared {
		atomic.StoreUint64(&g.control, control)
		atomic.AddUint32(&g.nodes[versionSlot], 2)
	} else {
		g.control = control
	}
}

// change begins to change the value of a node in a shared table. The caller calls done on the
// result, which is nil if the table is not shared.
func (t *table) change(hash, node uint32) *seqlockWrite {
	if !t.shared {
		return nil
	}
	g, _, _ := t.of(hash, node)
	atomic.AddUint32(&g.nodes[versionSlot], 1)
	return (*seqlockWrite)(g)
}

// seqlockWrite is a group while one of its values changes.
type seqlockWrite group

func (c *seqlockWrite) done() {
	if c != nil {
		atomic.AddUint32(&c.nodes[versionSlot], 1)
	}
}

// fits reports whether there is room for one more entry: searches must stay short and find an
// empty slot in the end.
func (t *table) fits() bool {
	if t.shared {
		return t.used < (loadUsed-1)*t.count
	}
	return t.used < loadUsed*t.count
}

// manyDeleted reports whether more than one and a half slots of the average group are deleted. A
// full table has room for two, so purge begins before a rebuild is necessary.
func (t *table) manyDeleted() bool { return t.used-t.live > t.count+t.count/2 }

// groupsFor returns the number of groups for a rebuild before one more entry, if there will
// be at most limit entries: twice the present number, or the same number without deleted
// slots.
func (t *table) groupsFor(limit uint64) int {
	n := uint64(t.count)
	if uint64(t.live)+1 > n*loadFull {
		n = max(2*n, 1)
	}
	return int(min(n, (limit+loadFull-1)/loadFull))
}

// reset makes t an empty table of that many groups.
func (t *table) reset(count int) {
	if !t.shared && t.count == count && len(t.Block) > 0 {
		clear(t.Block)
	} else {
		t.Sparse, t.count = paged.Sparse[group]{}, count
		t.Grow(count, count > mostGroupsInBlock && (!t.shared || paged.ForReaders))
	}
	t.used, t.live, t.old = 0, 0, nil
}

// hasher hashes keys under a secret of its cache, unless the user gave a function. Integers
// go through two multiplications, which is three times as fast as the hash for keys of any
// type.
type hasher[K comparable] struct {
	mode   hashMode
	key    [4]uint64
	seed   maphash.Seed
	custom func(K) uint64
}

type hashMode uint8

const (
	hashNothing hashMode = iota // a zero cache
	hashAny
	hashString
	hashInt8
	hashInt16
	hashInt32
	hashInt64
	hashCustom
)

func newHasher[K comparable](custom func(K) uint64) hasher[K] {
	h := hasher[K]{mode: modeFor(reflect.TypeFor[K]()), seed: maphash.MakeSeed(), custom: custom}
	for i := range h.key {
		h.key[i] = maphash.Comparable(h.seed, i) | 1
	}
	if custom != nil {
		h.mode = hashCustom
	}
	return h
}

func modeFor(t reflect.Type) hashMode {
	switch t.Kind() {
	case reflect.String:
		return hashString
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64, reflect.Uintptr:
		return map[uintptr]hashMode{1: hashInt8, 2: hashInt16, 4: hashInt32, 8: hashInt64}[t.Size()]
	}
	return hashAny
}

// repeatable reports whether a key always has the same hash, so that the table can compute it
// again. A user's function may return anything, and a NaN has a different hash each time.
func (h *hasher[K]) repeatable() bool { return h.mode >= hashInt8 && h.mode <= hashInt64 }

func (h *hasher[K]) integer(x uint64) uint64 {
	hi, lo := bits.Mul64(x^h.key[0], h.key[1])
	hi, lo = bits.Mul64(hi^lo^h.key[2], h.key[3])
	return hi ^ lo
}

// short returns the 32 bits of a hash by which the table finds its key. The results of a
// user's function are mixed again, because all keys of a shard agree in some of their bits.
func (h *hasher[K]) short(sum uint64) uint32 { return uint32(h.mixed(sum)) }

// mixed returns 64 bits: the lower half is what short returns, and the upper half, which
// chooses the shard, does not depend on it.
func (h *hasher[K]) mixed(sum uint64) uint64 {
	if h.mode == hashCustom {
		return hash64.Mix(sum, h.key[0])
	}
	return sum
}
