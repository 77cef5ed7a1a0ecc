package invariants_test

import (
	"testing"
	"unsafe"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestValueIsEmptyWithoutBuildTag(t *testing.T) {
	var s struct {
		count invariants.Value[int]
		field uint64
	}
	*s.count.Get() = 1
	if invariants.Enabled {
		require.Equal(t, 1, *s.count.Get())
		return
	}
	require.Zero(t, *s.count.Get())
	require.EqualValues(t, 8, unsafe.Sizeof(s))
}

func TestCheckPanics(t *testing.T) {
	require.NotPanics(t, func() { invariants.Check("lru.Cache", nil) })
	require.PanicsWithValue(t, "lru.Cache breaks an invariant: "+assert.AnError.Error(), func() { invariants.Check("lru.Cache", assert.AnError) })
}
