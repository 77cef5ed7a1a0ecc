package clientip

import (
	"strings"
	"sync"
)

// chunkSize is the size of the buffers that Pack fills. It is small because a retained key keeps its
// whole chunk alive. The limiters copy the keys that they store.
const chunkSize = 1024

var chunks = sync.Pool{New: func() any { return new(strings.Builder) }}

// Pack returns key as a string that shares its allocation with dozens of others. A Builder never
// overwrites its bytes, so the string stays valid.
func Pack(key []byte) string {
	chunk := chunks.Get().(*strings.Builder)
	if chunk.Cap()-chunk.Len() < len(key) {
		chunk.Reset()
		chunk.Grow(chunkSize)
	}
	start := chunk.Len()
	chunk.Write(key)
	packed := chunk.String()[start:]
	chunks.Put(chunk)
	return packed
}
