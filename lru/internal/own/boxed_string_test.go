package own

import (
	"runtime"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
)

type label string

func (l label) String() string { return "label " + string(l) }

// The lengths cross every boundary between allocation sizes.
func TestBoxedString(t *testing.T) {
	const alphabet = "abcdefghijklmnopqrstuvwxyz"
	var buffers testkit.Buffers
	var want, originals, copies []any
	for n := range 70 {
		s := strings.Repeat(alphabet, 3)[:n]
		want = append(want, s, label(s))
		originals = append(originals, buffers.String(s), label(buffers.String(s)))
	}
	for _, key := range originals {
		copies = append(copies, BoxedString(key))
	}
	assert.Equal(t, want, originals, "the caller's keys must not change")

	// Overwrite the originals, and any copy that the garbage collector wrongly freed.
	buffers.Reuse()
	runtime.GC()
	for _, key := range originals {
		BoxedString(key)
	}

	index := map[any]int{}
	for i, key := range copies {
		index[key] = i
	}
	assert.Equal(t, want, copies)
	for i, key := range want {
		assert.Equal(t, i, index[key], "%#v must hash like its copy", key)
	}
}
