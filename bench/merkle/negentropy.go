package merkle

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"sync"

	"github.com/distkit/distkit/bench/bar"
	"github.com/nbd-wtf/go-nostr"
	"github.com/nbd-wtf/go-nostr/nip77/negentropy"
	"github.com/nbd-wtf/go-nostr/nip77/negentropy/storage/vector"
)

// newNegentropySync returns a function that compares the replicas using range-based set
// reconciliation (Meyer). It uses the Go implementation of Negentropy v1 that Nostr relays run,
// with no frame size limit. Selecting, loading and sorting the entries is not timed.
func newNegentropySync(p replicaPair, newStorage storageFunc) func() traffic {
	sides := [2]negentropy.Storage{newStorage(p.vector(0)), newStorage(p.vector(1))}
	return func() (sent traffic) {
		client, server := negentropy.New(&unbufferedStorage{Storage: sides[0]}, 0), negentropy.New(sides[1], 0)
		items := 0
		var drained sync.WaitGroup
		var mu sync.Mutex
		for _, found := range []chan string{client.Haves, client.HaveNots} {
			drained.Go(func() {
				for range found {
					mu.Lock()
					items++
					mu.Unlock()
				}
			})
		}
		// Nostr hex-encodes messages inside JSON. Count only the decoded bytes.
		for out := client.Start(); out != ""; {
			in := bar.Must(server.Reconcile(out))
			sent.messages += 2
			sent.bytes += len(out)/2 + len(in)/2
			out = bar.Must(client.Reconcile(in))
		}
		drained.Wait()
		if items != p.items {
			panic(fmt.Sprintf("negentropy found %d of %d items", items, p.items))
		}
		sent.found = items
		return sent
	}
}

// vector copies one replica's entries in p.ranges, building each ID from a position and a version.
// Unless p is timestamped, all timestamps are equal, which keeps the encoded range bounds short.
func (p replicaPair) vector(side int) *vector.Vector {
	v := vector.New()
	var id [32]byte
	for _, r := range p.ranges {
		for position, version := range p.trees[side].Entries(r) {
			binary.BigEndian.PutUint64(id[:8], position)
			binary.BigEndian.PutUint64(id[8:], version)
			var created nostr.Timestamp
			if p.timestamped {
				created = nostr.Timestamp(version)
			}
			v.Insert(created, hex.EncodeToString(id[:]))
		}
	}
	v.Seal()
	return v
}

// unbufferedStorage keeps Start from allocating 64 bytes per item for its short first message, which
// would take most of the session's time. Start's first call to Size only sizes that buffer.
type unbufferedStorage struct {
	negentropy.Storage
	sized bool
}

func (s *unbufferedStorage) Size() int {
	if !s.sized {
		s.sized = true
		return 0
	}
	return s.Storage.Size()
}

// storageFunc creates a negentropy storage from sorted items.
type storageFunc func(*vector.Vector) negentropy.Storage

func stockStorage(v *vector.Vector) negentropy.Storage { return v }

// prefixSumStorage adds prefix sums to negentropy's vector storage, so that a fingerprint takes
// constant time instead of decoding and summing every ID in the range. Unlike a merkle.Tree, the
// storage is immutable, with or without the sums.
type prefixSumStorage struct {
	*vector.Vector
	prefixSums [][2]uint64 // sum of the IDs that precede each item
}

func newPrefixSumStorage(v *vector.Vector) negentropy.Storage {
	s := &prefixSumStorage{v, make([][2]uint64, 1, v.Size()+1)}
	for _, item := range v.Range(0, v.Size()) {
		id := bar.Must(hex.DecodeString(item.ID))
		position, version := binary.BigEndian.Uint64(id), binary.BigEndian.Uint64(id[8:])
		sum := s.prefixSums[len(s.prefixSums)-1]
		s.prefixSums = append(s.prefixSums, [2]uint64{sum[0] + position, sum[1] + version})
	}
	return s
}

func (s *prefixSumStorage) Fingerprint(begin, end int) string {
	var b [40]byte
	binary.LittleEndian.PutUint64(b[:], s.prefixSums[end][0]-s.prefixSums[begin][0])
	binary.LittleEndian.PutUint64(b[8:], s.prefixSums[end][1]-s.prefixSums[begin][1])
	binary.LittleEndian.PutUint64(b[32:], uint64(end-begin))
	hash := sha256.Sum256(b[:])
	return hex.EncodeToString(hash[:negentropy.FingerprintSize])
}
