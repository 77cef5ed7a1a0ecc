package blob

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
)

// Descriptor identifies a blob. A receiver that trusts it can verify every chunk. The root
// alone is not enough, because it does not commit to the size. Publish the descriptor or
// its [Descriptor.ID].
type Descriptor struct {
	Profile   Profile
	ChunkSize uint32      // in bytes; the last chunk may be shorter
	Size      uint64      // total size in bytes
	Root      merkle.Hash // if the blob is empty, tlog.EmptyRoot (zero with BitTorrentV2)
}

// Chunks returns the number of chunks. It is 0 if the size or the chunk size is 0.
func (d Descriptor) Chunks() uint64 {
	if d.Size == 0 || d.ChunkSize == 0 {
		return 0
	}
	return (d.Size-1)/uint64(d.ChunkSize) + 1
}

// Bounds returns the byte offsets of a chunk, such that the chunk is data[start:end]. If chunk is
// out of range, both offsets equal the blob's size.
func (d Descriptor) Bounds(chunk uint64) (start, end uint64) {
	if chunk >= d.Chunks() {
		return d.Size, d.Size
	}
	start = chunk * uint64(d.ChunkSize)
	return start, start + min(uint64(d.ChunkSize), d.Size-start)
}

// ID returns a hash that commits to all of d: SHA-256(0x02 || encoding of d). It returns the
// zero Hash if d is not a valid descriptor.
func (d Descriptor) ID() merkle.Hash {
	b, err := d.AppendBinary([]byte{idPrefix})
	if err != nil {
		return merkle.Hash{}
	}
	return sha256.Sum256(b)
}

// idPrefix is the domain separation prefix for descriptor IDs. Leaves use 0 and inner nodes use 1.
const idPrefix = 2

const (
	descriptorVersion = 0
	descriptorParams  = 3 // profile, chunk size, size
)

// MarshalBinary returns the encoding of d. It returns an error if d is not a valid descriptor.
func (d Descriptor) MarshalBinary() ([]byte, error) { return d.AppendBinary(nil) }

// AppendBinary appends the encoding of d to dst, with at most one allocation. It returns an
// error if d is not a valid descriptor.
func (d Descriptor) AppendBinary(dst []byte) ([]byte, error) {
	if d == (Descriptor{}) {
		return dst, errors.New("blob: cannot encode a zero value; use New")
	}
	if err := d.check(); err != nil {
		return dst, err
	}
	start := len(dst)
	dst = codec.AppendHeader(dst, codec.Header{
		Kind: codec.BlobDescr, Version: descriptorVersion,
		Params: []uint64{uint64(d.Profile), uint64(d.ChunkSize), d.Size},
	}, len(d.Root))
	return codec.AppendSum(append(dst, d.Root[:]...), start), nil
}

// UnmarshalBinary decodes an encoding into d. If data is not exactly one encoding, it returns
// [merkle.ErrCorrupt] and leaves d unchanged.
func (d *Descriptor) UnmarshalBinary(data []byte) error {
	return codec.Decode((*descriptorEncoding)(d), data)
}

// descriptorEncoding adds the codec methods to Descriptor without making them public.
type descriptorEncoding Descriptor

func (*descriptorEncoding) Format() codec.Format {
	return codec.Format{Kind: codec.BlobDescr, Version: descriptorVersion}
}

func (*descriptorEncoding) Accept(h codec.Header, payload uint64) error {
	if err := h.Check(descriptorParams, 0); err != nil {
		return err
	}
	if payload != merkle.HashSize {
		return codec.Corrupt(h.Kind, "payload of %d bytes, want a root of %d", payload, merkle.HashSize)
	}
	if h.Params[0] > math.MaxUint8 || h.Params[1] > math.MaxUint32 {
		return codec.Corrupt(h.Kind, "profile is %d and chunk size is %d, want at most 255 and 2^32-1", h.Params[0], h.Params[1])
	}
	return nil
}

func (d *descriptorEncoding) Restore(h codec.Header, payload []byte) error {
	got := Descriptor{Profile(h.Params[0]), uint32(h.Params[1]), h.Params[2], merkle.Hash(payload)}
	if err := got.check(); err != nil {
		return codec.Corrupt(h.Kind, "%w", err)
	}
	*d = descriptorEncoding(got)
	return nil
}

// check returns an error if d is not a valid descriptor.
func (d Descriptor) check() error {
	if err := checkShape(d.Profile, uint64(d.ChunkSize)); err != nil {
		return err
	}
	if d.Size > math.MaxInt64 {
		return fmt.Errorf("blob: size is %d, want at most 2^63-1", d.Size)
	}
	switch {
	case d.Size > 0 && d.Root.IsZero():
		return fmt.Errorf("blob: root must not be zero for a blob of %d bytes", d.Size)
	case d.Size == 0 && d.Root != emptyRoots[d.Profile]:
		return fmt.Errorf("blob: root of an empty blob is %v, want %v", d.Root, emptyRoots[d.Profile])
	}
	return nil
}

// emptyRoots holds the root of an empty blob for each profile. BEP 52 does not define one.
var emptyRoots = [...]merkle.Hash{RFC9162: tlog.EmptyRoot(), BitTorrentV2: {}}
