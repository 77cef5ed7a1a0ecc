package hll

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/distkit/distkit/internal/codec"
)

// A Redis is encoded in the Redis server's native string format:
//
//	offset  size    field
//	0       4       "HYLL"
//	4       1       encoding: 0 for dense, 1 for sparse
//	5       3       reserved, must be 0
//	8       8       cached cardinality, stale if the top bit is set; ignored when
//	                decoding, and encoded as 0 and stale
//	16      12,288  dense: 2^14 6-bit registers, least significant bit first
//	        varies  sparse: opcodes for runs that total 2^14 registers
//
// The sparse opcodes are:
//
//	ZERO   00xxxxxx           x+1 zero registers
//	XZERO  01xxxxxx yyyyyyyy  256x+y+1 zero registers
//	VAL    1vvvvvxx           x+1 registers with value v+1
//
// Keys are hashed with MurmurHash64A and seed 0xadc83b19. The low 14 bits select a register, which
// holds 1 plus the maximum number of trailing zeros seen in the remaining bits.
const (
	redisMagic         = "HYLL"
	redisDense         = 0
	redisSparse        = 1
	redisHeaderSize    = 16
	redisStale         = 1 << 63 // marks the cached cardinality as stale
	redisMaxSparseSize = 3000    // Redis's default limit for a sparse string, including the header
	redisMaxRegister   = 64 - redisPrecision + 1
	// The sparse opcodes' prefix bits and operand limits.
	redisOpZero   = 0x00
	redisOpXZero  = 0x40
	redisOpVal    = 0x80
	redisMaxZeros = 64
	redisMaxValue = 32
	redisMaxRun   = 4
)

// MarshalBinary encodes r as a Redis HyperLogLog string. Equal sketches have equal encodings. It
// uses the sparse format if that fits in 3,000 bytes and no register exceeds 32, and the dense
// format otherwise. The cached cardinality is marked stale, so Redis recomputes it.
func (r *Redis) MarshalBinary() ([]byte, error) { return r.appendTo(nil), nil }

// AppendBinary appends the Redis encoding of r to b.
func (r *Redis) AppendBinary(b []byte) ([]byte, error) { return r.appendTo(b), nil }

func (r *Redis) appendTo(b []byte) []byte {
	start := len(b)
	b = append(b, redisMagic...)
	b = append(b, redisSparse, 0, 0, 0)
	b = binary.LittleEndian.AppendUint64(b, redisStale)
	if sparse, ok := r.appendSparse(b, start+redisMaxSparseSize); ok {
		return sparse
	}
	b[start+len(redisMagic)] = redisDense
	return packed(r.s.regs).appendTo(b)
}

// appendSparse appends the registers as sparse opcodes, using the longest possible runs. It returns
// false if len(b) would exceed limit or a register exceeds redisMaxValue.
func (r *Redis) appendSparse(b []byte, limit int) (_ []byte, ok bool) {
	if r.IsEmpty() {
		return appendZeros(b, redisRegisters), true
	}
	for regs := r.s.regs; len(regs) > 0; {
		v, n := regs[0], 1
		for n < len(regs) && regs[n] == v {
			n++
		}
		regs = regs[n:]
		switch {
		case v == 0:
			b = appendZeros(b, n)
		case v > redisMaxValue:
			return nil, false
		default:
			for ; n > 0; n -= redisMaxRun {
				b = append(b, redisOpVal|(v-1)<<2|uint8(min(n, redisMaxRun)-1))
			}
		}
		if len(b) > limit {
			return nil, false
		}
	}
	return b, true
}

func appendZeros(b []byte, n int) []byte {
	if n <= redisMaxZeros {
		return append(b, redisOpZero|byte(n-1))
	}
	return append(b, redisOpXZero|byte((n-1)>>8), byte(n-1))
}

// UnmarshalBinary replaces r with the Redis HyperLogLog string in data, as returned by GET. It
// ignores the cached cardinality, which can be wrong. If data is invalid, it returns [ErrCorrupt]
// and leaves r unchanged.
func (r *Redis) UnmarshalBinary(data []byte) error {
	src := bytes.NewReader(data)
	d := redisReader{r: src}
	regs, err := d.read()
	switch {
	case err != nil:
		return err
	case src.Len() > 0:
		return codec.CorruptIn("hll", "%d extra bytes after the Redis value", src.Len())
	}
	r.restore(regs)
	return nil
}

// WriteTo writes the Redis encoding of r to w.
func (r *Redis) WriteTo(w io.Writer) (int64, error) {
	encoded := r.appendTo(nil)
	n, err := w.Write(encoded)
	if n < len(encoded) && err == nil {
		err = io.ErrShortWrite
	}
	return int64(n), err
}

// ReadFrom decodes one Redis HyperLogLog string from src into r, without reading past its end. It
// reads sparse strings one byte at a time, so src should be buffered.
//
// It returns the same errors as UnmarshalBinary. The error also wraps [io.EOF] if src has no more
// data, or [io.ErrUnexpectedEOF] if the string is truncated.
func (r *Redis) ReadFrom(src io.Reader) (int64, error) {
	d := redisReader{r: src}
	regs, err := d.read()
	if err == nil {
		r.restore(regs)
	}
	return d.n, err
}

func (r *Redis) restore(regs []uint8) {
	r.Reset()
	s := redisSketch(regs)
	s.stats = computeStats(regs, s.q())
	s.stale = false
	if int(s.zeros) < len(regs) {
		r.s = s
	}
}

// MarshalText returns the Redis encoding as base64, for use with encoding/json.
func (r *Redis) MarshalText() ([]byte, error) { return codec.EncodeText(r.appendTo(nil)), nil }

// UnmarshalText is like UnmarshalBinary but decodes the output of MarshalText.
func (r *Redis) UnmarshalText(text []byte) error {
	b, err := codec.DecodeText(codec.HLLSketch, text) // the kind only selects the package name in errors
	if err != nil {
		return err
	}
	return r.UnmarshalBinary(b)
}

// redisReader decodes one Redis HyperLogLog string from a stream.
type redisReader struct {
	r   io.Reader
	n   int64 // bytes read
	buf [redisHeaderSize]byte
}

func (d *redisReader) read() ([]uint8, error) {
	if err := d.fill(d.buf[:]); err != nil {
		return nil, err
	}
	encoding, reserved := d.buf[4], d.buf[5:8]
	switch {
	case string(d.buf[:4]) != redisMagic:
		return nil, codec.CorruptIn("hll", "Redis value begins with %q, want %q", d.buf[:4], redisMagic)
	case !bytes.Equal(reserved, []byte{0, 0, 0}):
		return nil, codec.CorruptIn("hll", "Redis header's reserved bytes are % x, want 0", reserved)
	case encoding == redisDense:
		return d.dense()
	case encoding == redisSparse:
		return d.sparse()
	}
	return nil, codec.CorruptIn("hll", "Redis encoding type is %d, want 0 or 1", encoding)
}

// dense reads the registers in small chunks to avoid buffering the whole packed payload.
func (d *redisReader) dense() ([]uint8, error) {
	regs := make([]uint8, redisRegisters)
	largest := uint8(0)
	b := make([]byte, packedSize(redisRegisters/16))
	for piece := range slices.Chunk(regs, redisRegisters/16) {
		if err := d.fill(b); err != nil {
			return nil, err
		}
		largest = max(largest, unpack(piece, b))
	}
	if largest > redisMaxRegister {
		return nil, codec.CorruptIn("hll", "a register is %d, want at most %d", largest, redisMaxRegister)
	}
	return regs, nil
}

// sparse reads opcodes until their runs cover all registers. It checks that each run fits before
// writing it, because omitting that check has caused vulnerabilities in other decoders
// (CVE-2019-10192, CVE-2019-10193, CVE-2025-32023).
func (d *redisReader) sparse() ([]uint8, error) {
	regs := make([]uint8, redisRegisters)
	for left := regs; len(left) > 0; {
		op, err := d.next()
		if err != nil {
			return nil, err
		}
		v, n := uint8(0), 0
		switch {
		case op >= redisOpVal:
			v, n = op>>2&(redisMaxValue-1)+1, int(op&(redisMaxRun-1))+1
		case op >= redisOpXZero:
			low, err := d.next()
			if err != nil {
				return nil, err
			}
			n = int(op&(redisOpXZero-1))<<8 + int(low) + 1
		default:
			n = int(op) + 1
		}
		if n > len(left) {
			return nil, codec.CorruptIn("hll", "run of %d registers exceeds the %d remaining", n, len(left))
		}
		if v > 0 {
			for i := range left[:n] {
				left[i] = v
			}
		}
		left = left[n:]
	}
	return regs, nil
}

func (d *redisReader) next() (byte, error) {
	err := d.fill(d.buf[:1])
	return d.buf[0], err
}

// fill reads exactly len(b) bytes and adds the number read to d.n. It reports missing data as
// ErrCorrupt.
func (d *redisReader) fill(b []byte) error {
	n, err := io.ReadFull(d.r, b)
	d.n += int64(n)
	switch {
	case err == nil:
		return nil
	case err == io.EOF && d.n == 0:
		return codec.CorruptIn("hll", "empty input: %w", io.EOF)
	case err == io.EOF || errors.Is(err, io.ErrUnexpectedEOF):
		return codec.CorruptIn("hll", "Redis value is truncated after %d bytes: %w", d.n, io.ErrUnexpectedEOF)
	}
	return fmt.Errorf("hll: reading a Redis value: %w", err)
}
