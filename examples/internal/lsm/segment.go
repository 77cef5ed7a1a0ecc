package lsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sort"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/lru"
)

// A segment is an immutable sorted file with a Bloom filter. The filter saves a read of the
// disk for most keys that are not in the segment:
//
//	blocks  entries of about 4 KiB a block: uvarint length, key, uvarint length, then 1 and the value, or 0 if the key is deleted
//	index   per block: uvarint length, first key, u64 offset, u32 length, u64 XXH64
//	filter  encoding of a bloom.Filter over all keys
//	footer  u64 offset of index, u64 offset of filter, u64 XXH64 of index and filter, 8 bytes magic
//
// Only the index and the filter are in memory.
type segment struct {
	path   string
	number uint32
	f      *os.File
	index  []block
	filter bloom.Filter
}

// blockID identifies a block of a segment.
type blockID struct{ segment, block uint32 }

// block is an entry of the index.
type block struct {
	first string // the first key in the block
	extent
}

// extent is a part of the file with its checksum. Its fields are exported for package binary.
type extent struct {
	Offset int64
	Length uint32
	Sum    uint64
}

type footer struct {
	Index, Filter int64
	Sum           uint64
	Magic         [8]byte
}

const blockSize = 4 << 10

var segmentMagic = [8]byte([]byte("dksegm\x00\x02"))

// filterRate is the false positive rate of the filters.
const filterRate = 0.01

// writeSegment writes t to the file at path, atomically.
func writeSegment(path string, t table) error {
	filter, err := bloom.New(uint64(max(len(t), 1)), filterRate)
	if err != nil {
		return err
	}
	var file, index []byte
	for keys := slices.Sorted(maps.Keys(t)); len(keys) > 0; {
		start := len(file)
		index = storage.AppendBytes(index, keys[0])
		for ; len(keys) > 0 && len(file)-start < blockSize; keys = keys[1:] {
			key := keys[0]
			filter.AddHash(distkit.HashString(key))
			file = storage.AppendBytes(file, key)
			file = binary.AppendUvarint(file, uint64(1+len(t[key])))
			file = appendValue(file, t[key])
		}
		at := extent{Offset: int64(start), Length: uint32(len(file) - start), Sum: distkit.Hash(file[start:])}
		index, _ = binary.Append(index, binary.LittleEndian, at)
	}

	tail, err := filter.AppendBinary(index)
	if err != nil {
		return err
	}
	end := footer{Index: int64(len(file)), Filter: int64(len(file) + len(index)), Sum: distkit.Hash(tail), Magic: segmentMagic}
	file, _ = binary.Append(append(file, tail...), binary.LittleEndian, end) // it fails only for types without a fixed size
	return storage.WriteFile(path, file)
}

// openSegment reads and verifies index and filter.
func openSegment(path string) (*segment, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	s := &segment{path: path, f: f}
	if err := s.load(); err != nil {
		return nil, errors.Join(fmt.Errorf("segment %s: %w", path, err), f.Close())
	}
	return s, nil
}

func (s *segment) load() error {
	if _, err := fmt.Sscanf(filepath.Base(s.path), "%d.seg", &s.number); err != nil {
		return errors.New("want a number as its name")
	}
	var foot footer
	end, err := s.f.Seek(-int64(binary.Size(foot)), io.SeekEnd)
	if err == nil {
		err = binary.Read(s.f, binary.LittleEndian, &foot)
	}
	if err != nil || foot.Magic != segmentMagic || foot.Index < 0 || foot.Filter < foot.Index || end < foot.Filter {
		return errors.Join(errors.New("footer is damaged"), err)
	}
	tail, err := s.read(extent{foot.Index, uint32(end - foot.Index), foot.Sum})
	if err != nil {
		return err
	}
	for index := storage.NewReader(tail[:foot.Filter-foot.Index]); index.More(); {
		b := block{first: index.Text()}
		if _, err := binary.Decode(index.Take(uint64(binary.Size(b.extent))), binary.LittleEndian, &b.extent); err != nil {
			return errors.New("index is damaged")
		}
		s.index = append(s.index, b)
	}
	return s.filter.UnmarshalBinary(tail[foot.Filter-foot.Index:])
}

// get returns the value of key, which is part of a block and must not be changed. h is the
// hash of the key. read is false if the filter made reading unnecessary.
func (s *segment) get(key string, h uint64, cache *lru.Concurrent[blockID, []byte]) (value []byte, ok, read bool, err error) {
	if !s.filter.ContainsHash(h) {
		return nil, false, false, nil
	}
	i := sort.Search(len(s.index), func(i int) bool { return s.index[i].first > key }) - 1
	if i < 0 {
		return nil, false, false, nil
	}

	id := blockID{s.number, uint32(i)}
	data, ok := cache.Get(id)
	if !ok {
		if data, err = s.read(s.index[i].extent); err != nil {
			return nil, false, true, err
		}
		cache.Set(id, data)
	}
	err = s.entries(data, func(k, v []byte) bool {
		value = v
		ok = string(k) == key
		return !ok
	})
	return value, ok, true, err
}

// readInto adds all entries to t.
func (s *segment) readInto(t table) error {
	for _, b := range s.index {
		data, err := s.read(b.extent)
		if err == nil {
			err = s.entries(data, func(key, value []byte) bool {
				t[string(key)] = value
				return true
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// read returns a part of the file, and verifies it.
func (s *segment) read(e extent) ([]byte, error) {
	data := make([]byte, e.Length)
	if _, err := s.f.ReadAt(data, e.Offset); err != nil {
		return nil, fmt.Errorf("segment %s, block at %d: %w", s.path, e.Offset, err)
	}
	if distkit.Hash(data) != e.Sum {
		return nil, fmt.Errorf("segment %s, block at %d: checksum is wrong", s.path, e.Offset)
	}
	return data, nil
}

// entries calls f for each entry of a block, until it returns false.
func (s *segment) entries(block []byte, f func(key, value []byte) bool) error {
	for r := storage.NewReader(block); r.More(); {
		key := r.Bytes()
		value, ok := decodeValue(r.Bytes())
		if !ok {
			return fmt.Errorf("segment %s, entry of %q: %w", s.path, key, storage.ErrMalformed)
		}
		if !f(key, value) {
			break
		}
	}
	return nil
}
