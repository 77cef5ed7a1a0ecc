package codec

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"
)

// firstChunk is the maximum size of the first payload buffer, which is allocated before any payload
// bytes have arrived.
const firstChunk = 64 << 10

// Reader reads exactly one encoding from a stream. [NewReader] reads the header, methods such as
// [Reader.Next] read the payload, and [Reader.Close] verifies the checksum. The data must not be
// trusted until Close returns nil.
//
// [Decode] also creates Readers over in-memory payloads. Their length and checksum are already
// verified, so their methods allocate the result directly at its final size.
type Reader struct {
	src       io.Reader // nil for an in-memory payload
	data      []byte    // the unread part of an in-memory payload
	kind      Kind
	sum       *xxhash.Digest
	n         int64 // bytes read from src
	remaining int   // unread payload bytes
	closed    bool  // whether Close has succeeded
}

// NewReader reads a header in format f from src. If the header is truncated, the error wraps
// [ErrCorrupt] and io.ErrUnexpectedEOF. If src is empty, it wraps ErrCorrupt and io.EOF, so that
// callers can detect the end of a sequence of encodings. The Reader is non-nil even on error, so
// that callers can use [Reader.Count].
func NewReader(src io.Reader, f Format) (*Reader, Header, error) {
	r := &Reader{src: src, kind: f.Kind, sum: xxhash.New()}
	var fixed [fixedSize]byte
	if err := r.readFull(fixed[:]); err != nil {
		return r, Header{}, err
	}
	h, err := parseFixed(fixed, f.Kind)
	if err != nil {
		return r, Header{}, err
	}
	rest := make([]byte, h.size()-fixedSize)
	if err := r.readFull(rest); err != nil {
		return r, Header{}, err
	}
	r.remaining, err = h.parseRest(rest)
	if err != nil {
		return r, Header{}, err
	}
	if err := f.check(h); err != nil {
		// A corrupt version or flag byte can look like a newer layout. Verify the checksum before
		// reporting the error.
		return r, Header{}, cmp.Or(r.discard(), err)
	}
	return r, h, nil
}

// discard consumes the rest of the payload and verifies the checksum.
func (r *Reader) discard() error {
	buf := make([]byte, min(4<<10, r.remaining))
	for r.remaining > 0 {
		n := min(len(buf), r.remaining)
		if err := r.readFull(buf[:n]); err != nil {
			return err
		}
		r.remaining -= n
	}
	return r.Close()
}

// Corrupt calls the function [Corrupt] with the Reader's kind.
func (r *Reader) Corrupt(format string, args ...any) error { return Corrupt(r.kind, format, args...) }

// Len returns the number of unread payload bytes.
func (r *Reader) Len() int { return r.remaining }

// Count returns the number of bytes read from the stream.
func (r *Reader) Count() int64 { return r.n }

// Bytes appends the rest of the payload to dst and returns the result. It allocates in proportion
// to the bytes received.
func (r *Reader) Bytes(dst []byte) ([]byte, error) {
	return readElements(r, dst, r.remaining, Packing{1, 1}, r.readFull)
}

// Words is like [Reader.Bytes], but decodes the payload as little-endian 64-bit words.
func (r *Reader) Words(dst []uint64) ([]uint64, error) {
	if r.remaining%8 != 0 {
		return nil, Corrupt(r.kind, "payload of %d bytes, want a multiple of 8", r.remaining)
	}
	return readElements(r, dst, r.remaining, Packing{1, 8}, convertingReader(r, Packing{1, 8}, decodeWords))
}

// Next reads the next n payload bytes. The result may alias the input, so the caller must not
// retain it.
func (r *Reader) Next(n int) ([]byte, error) {
	switch {
	case n > r.remaining:
		return nil, Corrupt(r.kind, "payload has %d more bytes, want %d", r.remaining, n)
	case r.src == nil:
		next := r.data[:n]
		r.data = r.data[n:]
		r.remaining -= n
		return next, nil
	}
	return readElements(r, nil, n, Packing{1, 1}, r.readFull)
}

// Uint64s reads the next n little-endian 64-bit words of the payload.
func (r *Reader) Uint64s(n uint64) ([]uint64, error) {
	return Elements(r, n, Packing{1, 8}, decodeWords)
}

// Uint32s reads the next n little-endian 32-bit words of the payload.
func (r *Reader) Uint32s(n uint64) ([]uint32, error) {
	return Elements(r, n, Packing{1, 4}, func(dst []uint32, src []byte) {
		for i := range dst {
			dst[i] = binary.LittleEndian.Uint32(src[4*i:])
		}
	})
}

func decodeWords(dst []uint64, src []byte) {
	for i := range dst {
		dst[i] = binary.LittleEndian.Uint64(src[8*i:])
	}
}

// Packing describes an array stored as groups of Elements elements in Bytes bytes each: {1, 4} for
// 32-bit values, or {4, 3} for 6-bit values.
type Packing struct{ Elements, Bytes int }

// Elements reads the next n elements of the payload, where n must be a multiple of
// packing.Elements. It calls convert to decode each chunk of whole groups, and allocates in
// proportion to the bytes received.
func Elements[E any](r *Reader, n uint64, packing Packing, convert func(dst []E, src []byte)) ([]E, error) {
	groups := n / uint64(packing.Elements)
	if groups > uint64(r.remaining/packing.Bytes) {
		return nil, Corrupt(r.kind, "payload has %d more bytes, want %d elements", r.remaining, n)
	}
	size := int(groups) * packing.Bytes
	if r.src == nil {
		all := make([]E, n)
		convert(all, r.data[:size])
		r.data = r.data[size:]
		r.remaining -= size
		return all, nil
	}
	return readElements(r, nil, size, packing, convertingReader(r, packing, convert))
}

// convertingReader returns a function that fills a slice with elements, by reading the payload into
// a small buffer and calling convert on it.
func convertingReader[E any](r *Reader, packing Packing, convert func(dst []E, src []byte)) func([]E) error {
	groups := 4 << 10 / packing.Bytes
	buf := make([]byte, min(groups*packing.Bytes, r.remaining))
	return func(dst []E) error {
		for len(dst) > 0 {
			n := min(groups*packing.Elements, len(dst))
			b := buf[:n/packing.Elements*packing.Bytes]
			if err := r.readFull(b); err != nil {
				return err
			}
			convert(dst[:n], b)
			dst = dst[n:]
		}
		return nil
	}
}

// readElements appends the elements in the next size payload bytes to dst, calling read to decode
// them.
//
// A stream's declared length may be forged, so readElements first reads into chunks that double in
// size. Once 20% of the bytes have arrived, it allocates the full result and reads the rest in
// place. The result is then five times the bytes received, and the chunks add another 20%.
func readElements[E any](r *Reader, dst []E, size int, packing Packing, read func([]E) error) ([]E, error) {
	if size == 0 {
		return dst, nil
	}
	total := len(dst) + size/packing.Bytes*packing.Elements
	chunks := [][]E{dst}
	received := 0
	for next := firstChunk; r.src != nil; next *= 2 {
		missing := (size - 5*received) / 5
		if size-received <= next || missing <= 0 {
			break
		}
		groups := (min(next, missing) + packing.Bytes - 1) / packing.Bytes
		chunk := make([]E, groups*packing.Elements)
		if err := read(chunk); err != nil {
			return nil, err
		}
		received += groups * packing.Bytes
		chunks = append(chunks, chunk)
	}
	all := make([]E, 0, total)
	for i, chunk := range chunks {
		all = append(all, chunk...)
		chunks[i] = nil
	}
	if err := read(all[len(all):total]); err != nil {
		return nil, err
	}
	r.remaining -= size
	return all[:total], nil
}

// Close verifies that the whole payload was read and that the checksum matches. It does not close
// the underlying stream.
func (r *Reader) Close() error {
	if r.remaining > 0 {
		return Corrupt(r.kind, "%d bytes of the payload were left unread", r.remaining)
	}
	r.closed = r.src == nil
	if r.closed {
		return nil
	}
	want := r.sum.Sum64()
	var b [sumSize]byte
	if err := r.readFull(b[:]); err != nil {
		return err
	}
	if got := binary.LittleEndian.Uint64(b[:]); got != want {
		return Corrupt(r.kind, "checksum is %016x, want %016x", want, got)
	}
	r.closed = true
	return nil
}

// Verify calls [Reader.Close], then checks that the encoding was created with the receiver's
// secret. The header's last parameter must be the secret's check value.
func (r *Reader) Verify(h Header, receiver *[16]byte) error {
	if err := r.Close(); err != nil {
		return err
	}
	return CheckSecret(h.Kind, h.Params[len(h.Params)-1], receiver)
}

// readFull fills b from the input and, for a stream, updates the running checksum. It reports a
// truncated stream as [ErrCorrupt].
func (r *Reader) readFull(b []byte) error {
	if r.src == nil {
		r.data = r.data[copy(b, r.data):]
		return nil
	}
	n, err := io.ReadFull(r.src, b)
	r.n += int64(n)
	r.sum.Write(b[:n])
	switch {
	case err == nil:
		return nil
	case err == io.EOF && r.n == 0:
		return Corrupt(r.kind, "empty input: %w", io.EOF)
	case err == io.EOF || errors.Is(err, io.ErrUnexpectedEOF):
		return Corrupt(r.kind, "ends after %d bytes: %w", r.n, io.ErrUnexpectedEOF)
	}
	return fmt.Errorf("%s: reading an encoding: %w", r.kind.pkg(), err)
}
