package hll

import (
	"encoding/binary"
	"errors"
	"math"
	"math/bits"

	"github.com/distkit/distkit/internal/codec"
)

// tokenCode is the payload of sparse encodings. It contains the tokens in increasing order
// as one stream of bits, from the low bit of the first byte on. Each token is the gap
// from the previous index in a Rice code, and then its number of zeros in unary. With n
// tokens, each takes log2(2^26/n) + 3.5 bits, which is 2.2 bytes for n = 1,000.
type tokenCode []uint32

// riceParameter returns how many low bits of a gap are written unchanged. The gaps
// between n indexes have a geometric distribution with a mean of 2^26/n.
func riceParameter(n int) uint {
	if n == 0 {
		return 0
	}
	return uint(max(0, math.Floor(math.Log2(math.Ln2*(1<<tokenIndexBits)/float64(n)))))
}

func (c tokenCode) size() int {
	k := riceParameter(len(c))
	n := len(c) * (int(k) + 2)
	last := uint32(0)
	for _, token := range c {
		n += int((token>>6-last)>>k) + int(token&63)
		last = token >> 6
	}
	return (n + 7) / 8
}

func (c tokenCode) appendTo(b []byte) []byte {
	w := bitWriter{b: b}
	k := riceParameter(len(c))
	last := uint32(0)
	for _, token := range c {
		gap := token>>6 - last
		w.unary(uint(gap >> k))
		w.write(uint64(gap)&(1<<k-1), k)
		w.unary(uint(token & 63))
		last = token >> 6
	}
	return w.finish()
}

// minTokenBytes returns the minimum size of the code of n tokens.
func minTokenBytes(n int) int { return (n*(int(riceParameter(n))+2) + 7) / 8 }

var (
	errEnds    = errors.New("tokens end early")
	errBeyond  = errors.New("a token's index is beyond 2^26")
	errZeros   = errors.New("a token has more than 38 zeros")
	errOrder   = errors.New("tokens are not in increasing order")
	errTrailer = errors.New("bytes follow the last token")
)

// readTokens returns the set of n tokens whose code is the next size bytes.
func readTokens(r *codec.Reader, size, n int) (tokens, error) {
	code, err := r.Next(size)
	if err != nil {
		return tokens{}, err
	}
	t, err := decodeTokens(code, n)
	if err != nil {
		return t, r.Corrupt("%w", err)
	}
	return t, nil
}

// decodeTokens returns the set of n tokens whose code is exactly data.
func decodeTokens(data []byte, n int) (tokens, error) {
	list := make([]uint32, 0, n)
	r := bitReader{b: data}
	k := riceParameter(n)
	index, last := uint64(0), int64(-1)
	for range n {
		high, low := r.unary(), r.read(k)
		zeros := r.unary()
		index += uint64(high)<<k | low
		token := int64(index<<6 | uint64(zeros))
		switch {
		case r.short:
			return tokens{}, errEnds
		case index >= 1<<tokenIndexBits:
			return tokens{}, errBeyond
		case zeros > maxTokenZeros:
			return tokens{}, errZeros
		case token <= last:
			return tokens{}, errOrder
		}
		last = token
		list = append(list, uint32(token))
	}
	if !r.done() {
		return tokens{}, errTrailer
	}
	return newTokens(list), nil
}

// bitWriter appends bits, the low ones first.
type bitWriter struct {
	b    []byte
	acc  uint64 // bits that are not in b yet
	have uint   // number of bits in acc
}

// write appends the low n bits of v, n <= 32.
func (w *bitWriter) write(v uint64, n uint) {
	w.acc |= v << w.have
	w.have += n
	for ; w.have >= 8; w.have -= 8 {
		w.b = append(w.b, byte(w.acc))
		w.acc >>= 8
	}
}

// unary appends v ones and a 0.
func (w *bitWriter) unary(v uint) {
	for ; v >= 32; v -= 32 {
		w.write(1<<32-1, 32)
	}
	w.write(1<<v-1, v+1)
}

// finish appends the remaining bits, with zeros up to a whole byte.
func (w *bitWriter) finish() []byte {
	if w.have > 0 {
		w.b = append(w.b, byte(w.acc))
	}
	return w.b
}

// bitReader reads the output of bitWriter. It sets short after a read beyond the end.
type bitReader struct {
	b     []byte
	acc   uint64
	have  uint
	short bool
}

// fill buffers at least 56 bits, if that many remain.
func (r *bitReader) fill() {
	if len(r.b) >= 8 {
		r.acc |= binary.LittleEndian.Uint64(r.b) << r.have
		n := (63 - r.have) / 8
		r.b = r.b[n:]
		r.have += 8 * n
		r.acc &= 1<<r.have - 1
		return
	}
	for ; r.have <= 56 && len(r.b) > 0; r.have += 8 {
		r.acc |= uint64(r.b[0]) << r.have
		r.b = r.b[1:]
	}
}

func (r *bitReader) read(n uint) uint64 {
	if r.have < n {
		r.fill()
	}
	if r.have < n {
		r.short = true
		return 0
	}
	v := r.acc & (1<<n - 1)
	r.acc >>= n
	r.have -= n
	return v
}

func (r *bitReader) unary() (v int) {
	for !r.short {
		ones := uint(bits.TrailingZeros64(^r.acc))
		if ones < r.have {
			r.acc >>= ones + 1
			r.have -= ones + 1
			return v + int(ones)
		}
		v += int(r.have)
		r.acc, r.have = 0, 0
		r.fill()
		r.short = r.have == 0
	}
	return 0
}

// done reports whether only zeros up to a whole byte remain.
func (r *bitReader) done() bool { return len(r.b) == 0 && r.have < 8 && r.acc == 0 }
