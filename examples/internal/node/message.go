package node

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/vclock"
)

// Versions is a node's copy of a key: the values that no write has replaced, and the context,
// which covers all writes of the key.
type Versions = vclock.Siblings[[]byte]

// encodeVersions fails if the context is too large. Versions that were decoded always fit.
func encodeVersions(v Versions) ([]byte, error) {
	return vclock.AppendSiblings(nil, v, func(b, value []byte) ([]byte, error) { return append(b, value...), nil })
}

// DecodeVersions decodes the value of a key in an Engine.
func DecodeVersions(data []byte) (Versions, error) {
	return vclock.DecodeSiblings(data, func(b []byte) ([]byte, error) { return bytes.Clone(b), nil })
}

// replicaMessage returns the body of /i/put and /i/get. It identifies a copy by its owner and key;
// a put has encoded versions to merge into it.
func replicaMessage(owner, key string, value []byte) []byte {
	return append(storage.AppendBytes(nil, owner, key), value...)
}

// copySet has copies by their keys. In a message each key is followed by its encoded versions.
type copySet map[string]Versions

func (s copySet) keys() []string { return slices.Sorted(maps.Keys(s)) }

// encode undoes readCopies.
func (s copySet) encode() (list []byte) {
	for _, key := range s.keys() {
		list = storage.AppendBytes(list, []byte(key), must(encodeVersions(s[key])))
	}
	return list
}

// readCopies reads the rest of a message. It also reports an error of the fields before.
func readCopies(r *storage.Reader) (s copySet, err error) {
	s = copySet{}
	for r.More() && err == nil {
		key := r.Text()
		s[key], err = DecodeVersions(r.Bytes())
	}
	return s, cmp.Or(r.Err, err)
}

// listBytes is the size after which a list gets no further copies.
const listBytes = 256 << 10

// listCopies encodes the copies of as many keys as fit into a message, and returns their number.
// Nodes of the first release accept MaxBody, so a copy that is longer is sent alone. Keys at the
// same position of the ring stay together.
func (n *Node) listCopies(keys []string) (list []byte, taken int, err error) {
	for i, key := range keys {
		value, ok, err := n.engine.Get(key)
		if err != nil {
			return nil, 0, err
		}
		full := len(list) > listBytes || len(list)+len(key)+len(value)+3*binary.MaxVarintLen64 > wire.MaxBody
		if full && len(list) > 0 && distkit.HashString(key) != distkit.HashString(keys[i-1]) {
			return list, i, nil
		}
		if ok {
			list = storage.AppendBytes(list, []byte(key), value)
		}
	}
	return list, len(keys), nil
}
