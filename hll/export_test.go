package hll

import "math"

func (s *Sketch) Registers() []uint8 { return s.regs }

// Tokens returns the sorted tokens of a sparse sketch.
func (s *Sketch) Tokens() []uint32 { return s.tokens.sorted() }

// FromRegisters returns a dense sketch with the given registers.
func FromRegisters(regs []uint8, p uint8) *Sketch {
	s := &Sketch{p: p, regs: regs}
	s.stats = computeStats(regs, s.q())
	return s
}

// Check returns an error if the cached stats or the tokens are inconsistent.
func (s *Sketch) Check() error { return s.check() }

var (
	Limit     = sparseLimit
	Solve     = solve
	TokenOf   = tokenOf
	TokenHash = tokenHash
	RaiseAll  = raiseAll
	Sample    = sample
)

const SampleRounds = sampleRounds

// AddToken adds a token to a sparse sketch, as a chosen key would.
func (s *Sketch) AddToken(token uint32) { s.addToken(token) }

func (s *Sketch) TryRegisters(sketches []*Sketch) bool {
	var tokens int64
	for _, other := range sketches {
		tokens += int64(other.tokens.n)
	}
	return s.tryRegisters(sketches, tokens)
}

// EncodeTokens returns the Rice encoding of tokens. It accepts unsorted input so that tests can
// build invalid encodings.
func EncodeTokens(tokens []uint32) []byte { return tokenCode(tokens).appendTo(nil) }

// RawEstimate returns the estimate for a sketch in which counts[k] registers have the value k.
func RawEstimate(p uint8, counts []uint32) float64 {
	var s stats
	for k, n := range counts {
		s.add(64-p, uint8(k), n)
	}
	return s.estimate(p)
}

// ExaFromRegisters returns a dense ExaLogLog with the given registers.
func ExaFromRegisters(regs []uint32, p uint8) *ExaLogLog {
	return &ExaLogLog{p: p, regs: regs, sums: newExaSums(regs, p)}
}

func (e *ExaLogLog) Registers() []uint32 { return e.regs }

// Check returns an error if the cached sums or the tokens are inconsistent.
func (e *ExaLogLog) Check() error { return e.check() }

func (r *Redis) Registers() []uint8 { return r.s.regs }

func Murmur64A(key string, seed uint64) uint64 { return murmur64A(key, seed) }

// Check returns an error if the cached union does not match the panes.
func (w *Window) Check() error { return w.check() }

// TokenSet exposes tokenSet to the external tests.
type TokenSet struct{ tokenSet }

func (s *TokenSet) Add(token uint32) bool { return s.add(token, math.MaxInt) }
func (s *TokenSet) Has(token uint32) bool { return s.has(token) }
func (s *TokenSet) Clone() *TokenSet      { return &TokenSet{s.clone()} }
func (s *TokenSet) Check() error          { return s.check() }
func (s *TokenSet) Sorted() []uint32      { return s.sorted() }

// SetTokenTable fills a sparse sketch's table with the given keys, without checking for duplicates
// or the sparse limit.
func (c *Concurrent) SetTokenTable(hs []uint64) {
	var table tokenTable
	for _, h := range hs {
		table = append(table, ^tokenOf(remix(h)))
	}
	c.sparse.table.Store(&table)
}

// HasSums reports whether Estimate can skip its scan of the registers.
func (e *ExaLogLog) HasSums() bool { return e.sums != nil && len(e.regs) > 0 }

// KeepsTokenStorage reports whether e would retain its sparse storage after it becomes dense.
func (e *ExaLogLog) KeepsTokenStorage() bool { return e.reused }
