package hll

import (
	"encoding/binary"
	"slices"
	"sync/atomic"

	"github.com/distkit/distkit/internal/nocopy"
)

// Concurrent is a [Sketch] that any number of goroutines may change and query at the same
// time. Nearly every Add changes nothing and costs a few atomic loads. The others cost a
// compare-and-swap, which is repeated only if another goroutine changes the same word.
// While there are few keys, a new one takes a lock for a moment. To store a Concurrent,
// encode its Snapshot.
//
// An estimate includes all keys whose Add has returned, and may include keys that are
// being added. It reads all registers, or all tokens. After the same keys, Snapshot
// returns the same as a Sketch: few keys are counted nearly exactly and take little
// memory. Use WithDense if Add must never allocate or lock.
//
// The zero Concurrent is empty, and adding to it panics: use [NewConcurrent].
type Concurrent struct {
	nocopy.ConcurrentGuard             // makes encoders return an error instead of {}
	p                      uint8       // the precision; 0 in a zero Concurrent
	always                 bool        // set by WithDense: there are registers from the start, also after Reset
	dense                  atomic.Bool // set by densify: the sketch has registers instead of tokens
	few                    fewTokens   // the tokens, while dense is not set

	// Register i is byte i%8 of word i/8, counted from the low end. The slice is made before
	// dense is set, and never replaced.
	words []uint64
	keyed
}

// NewConcurrent returns an empty Concurrent with 2^precision registers of one byte. The
// precision is 4 to 18; see [Precision] for the choice. The options WithSecret and
// WithDense apply.
func NewConcurrent(precision int, opts ...Option) (*Concurrent, error) {
	c, err := newConfig("NewConcurrent", optSecret|optDense, opts)
	if err != nil {
		return nil, err
	}
	if err := checkPrecision(precision, MinPrecision, MaxPrecision); err != nil {
		return nil, err
	}
	s := &Concurrent{p: uint8(precision), always: c.dense, keyed: c.keyed}
	if s.always {
		s.densify()
	}
	return s, nil
}

// Add adds key and reports whether that changed c. If several goroutines add the same
// key at the same time, at most one of them gets true.
func (c *Concurrent) Add(key []byte) bool { return c.AddHash(c.Hash(key)) }

// AddString is like Add for a string key.
func (c *Concurrent) AddString(key string) bool { return c.AddHash(c.HashString(key)) }

// AddHash is like Add for a key with the hash h. See [Sketch.AddHash] for h.
func (c *Concurrent) AddHash(h uint64) bool {
	x := remix(h)
	if !c.dense.Load() {
		return c.addToken(tokenOf(x))
	}
	i, rest := split(x, c.p)
	word := &c.words[i>>3]
	shift := i & 7 * 8
	if atLeast(uint8(atomic.LoadUint64(word)>>shift), rest) {
		return false
	}
	return raiseShared(word, shift, uint64(value(rest)))
}

// addToken adds a token while there are few. Only a new one takes the lock.
func (c *Concurrent) addToken(token uint32) bool {
	if c.few.load().has(token) {
		return false
	}
	if c.p == 0 {
		panic("hll: Add to a zero Concurrent, make one with NewConcurrent")
	}
	c.few.Lock()
	defer c.few.Unlock()
	switch {
	case c.dense.Load(): // another goroutine has converted the tokens since AddHash looked
		return c.addRegister(token)
	case c.few.load().has(token):
		return false
	case c.few.n == limit(c.p):
		c.densify()
		c.addRegister(token)
		return true
	}
	c.few.add(token)
	return true
}

// densify converts tokens to registers. The caller holds the lock.
func (c *Concurrent) densify() {
	if c.words == nil {
		c.words = make([]uint64, 1<<c.p/8)
	}
	for token := range c.few.load().all {
		c.addRegister(token)
	}
	c.dense.Store(true)
	c.few.release()
}

// tokens returns the table of tokens, or false if c has registers. The table is released
// after dense was set, so it must be loaded before dense.
func (c *Concurrent) tokens() (few tokenTable, ok bool) {
	few = c.few.load()
	return few, !c.dense.Load()
}

func (c *Concurrent) addRegister(token uint32) bool {
	i, r := register(token, c.p)
	return raiseShared(&c.words[i>>3], i&7*8, uint64(r))
}

// raiseShared sets one register of a word to r if r is larger, and reports whether it
// was.
func raiseShared(word *uint64, shift, r uint64) bool {
	for {
		old := atomic.LoadUint64(word)
		if r <= old>>shift&0xff {
			return false
		}
		if atomic.CompareAndSwapUint64(word, old, old&^(0xff<<shift)|r<<shift) {
			return true
		}
	}
}

// Merge adds all keys of other to c. other must not change during the call. Its
// precision must be at least that of c unless it has few keys, and both must have the
// same secret. Otherwise, or if other is a zero Sketch, the error is [ErrIncompatible].
func (c *Concurrent) Merge(other *Sketch) error {
	if c.p == 0 {
		panic("hll: Merge into a zero Concurrent, make one with NewConcurrent")
	}
	if err := mergeable(c.p, c.keyed, other); err != nil {
		return err
	}
	for _, token := range other.tokens.sorted() {
		if c.dense.Load() {
			c.addRegister(token)
		} else {
			c.addToken(token)
		}
	}
	if !other.limitsPrecision() {
		return nil
	}
	c.few.Lock()
	if !c.dense.Load() {
		c.densify()
	}
	c.few.Unlock()
	regs := other.registers(c.p)
	for i := range c.words {
		raiseWord(&c.words[i], binary.LittleEndian.Uint64(regs[8*i:]))
	}
	return nil
}

// raiseWord sets each register of a word to the larger one of its value and other's.
func raiseWord(word *uint64, other uint64) {
	for {
		old := atomic.LoadUint64(word)
		larger := largerBytes(old, other)
		if larger == old || atomic.CompareAndSwapUint64(word, old, larger) {
			return
		}
	}
}

// Snapshot returns a Sketch with all keys that were added before the call. It may also
// have some of the keys that are added during the call. It equals a Sketch from [New] with
// the same keys.
func (c *Concurrent) Snapshot() *Sketch {
	s := &Sketch{sketch: sketch{p: c.p, keyed: c.keyed}}
	if few, ok := c.tokens(); ok {
		s.tokens = newTokens(slices.Sorted(few.all))
		return s
	}
	s.regs = make([]uint8, 8*len(c.words))
	for i := range c.words {
		binary.LittleEndian.PutUint64(s.regs[8*i:], atomic.LoadUint64(&c.words[i]))
	}
	s.stats = count(s.regs, s.q())
	if int(s.zeros) == len(s.regs) {
		s.regs, s.stats = nil, stats{}
	}
	return s
}

// sums counts the registers.
func (c *Concurrent) sums() (s stats) {
	var registers [4096]uint8
	for words := range slices.Chunk(c.words, len(registers)/8) {
		for i := range words {
			binary.LittleEndian.PutUint64(registers[8*i:], atomic.LoadUint64(&words[i]))
		}
		part := count(registers[:8*len(words)], 64-c.p)
		s = stats{s.agg + part.agg, s.zeros + part.zeros, s.full + part.full}
	}
	return s
}

// Estimate returns the estimated number of different keys.
func (c *Concurrent) Estimate() uint64 {
	if few, ok := c.tokens(); ok {
		n, counts := few.counts()
		return whole(tokenEstimate(n, &counts))
	}
	sums := c.sums()
	return whole(sums.estimate(c.p))
}

// Bounds returns an interval around Estimate. See [Sketch.Bounds].
func (c *Concurrent) Bounds(sigmas float64) (lower, upper uint64) {
	if few, ok := c.tokens(); ok {
		n, counts := few.counts()
		return bounds(tokenEstimate(n, &counts), tokenError, sigmas, n)
	}
	sums := c.sums()
	return bounds(sums.estimate(c.p), c.RelativeError(), sigmas, 1<<c.p-int(sums.zeros))
}

// Precision returns log2 of the number of registers, or 0 for a zero Concurrent.
func (c *Concurrent) Precision() int { return int(c.p) }

// RelativeError returns the relative standard error of estimates,
// 1.04/sqrt(2^Precision).
func (c *Concurrent) RelativeError() float64 {
	if c.p == 0 {
		return 0
	}
	return precisionError(int(c.p))
}

// Reset removes all keys. Keys that are added during the call may remain. c keeps its
// memory for the next keys.
func (c *Concurrent) Reset() {
	c.few.Lock()
	defer c.few.Unlock()
	for i := range c.words {
		atomic.StoreUint64(&c.words[i], 0)
	}
	c.few.reset()
	c.dense.Store(c.always)
}

// SizeBytes returns the memory that c uses now: 2^Precision bytes with registers, and at
// most that for few keys. After a Reset it may use both.
func (c *Concurrent) SizeBytes() int {
	c.few.Lock()
	defer c.few.Unlock()
	return 8*cap(c.words) + c.few.sizeBytes()
}
