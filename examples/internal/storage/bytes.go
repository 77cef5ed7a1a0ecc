package storage

import (
	"encoding/binary"
	"errors"
)

// ErrMalformed is the error of a Reader whose data ends within a field.
var ErrMalformed = errors.New("data is malformed")

// AppendBytes appends each field after its length.
func AppendBytes[T string | []byte](dst []byte, fields ...T) []byte {
	for _, b := range fields {
		dst = append(binary.AppendUvarint(dst, uint64(len(b))), b...)
	}
	return dst
}

// Reader takes fields from the front of a record or a message. After the first one that is
// malformed it returns only zero values, so the caller checks Err once, at the end.
type Reader struct {
	data []byte
	Err  error // nil or ErrMalformed
}

// NewReader returns a Reader of data. The fields are parts of data.
func NewReader(data []byte) *Reader { return &Reader{data: data} }

// More reports whether there is another field.
func (r *Reader) More() bool { return len(r.data) > 0 }

// Take returns the next n bytes.
func (r *Reader) Take(n uint64) (b []byte) {
	if n > uint64(len(r.data)) {
		r.fail()
		return nil
	}
	b = r.data[:n:n]
	r.data = r.data[n:]
	return b
}

// Number returns an unsigned varint.
func (r *Reader) Number() uint64 {
	n, size := binary.Uvarint(r.data)
	if size <= 0 {
		r.fail()
		return 0
	}
	r.data = r.data[size:]
	return n
}

// Bytes returns a field of AppendBytes.
func (r *Reader) Bytes() []byte { return r.Take(r.Number()) }

// Text is Bytes for a string.
func (r *Reader) Text() string { return string(r.Bytes()) }

// Rest returns all that is left.
func (r *Reader) Rest() []byte { return r.Take(uint64(len(r.data))) }

// fail records a malformed field, and drops the rest of the data.
func (r *Reader) fail() {
	r.data = nil
	r.Err = ErrMalformed
}
