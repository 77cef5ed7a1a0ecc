package recheck

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestRespelled(t *testing.T) {
	type name string
	type pair struct{ a, b any }
	type reading struct {
		sensor string
		at     time.Time
	}
	now := time.Now()
	utc, local := now.UTC(), now.In(time.FixedZone("", 3600))
	for _, c := range []struct {
		row, key any
		want     bool
	}{
		{name("ann"), name("Ann"), true},
		{"bob  ", "bob", true},
		{"ann", "anna", false},
		{local, utc, true},
		{local, utc.Add(time.Hour), false},
		{reading{"a1", local}, reading{"A1", utc}, true},
		{reading{"a1", local}, reading{"a1", utc.Add(time.Nanosecond)}, false},
		{[2]string{"a", "b"}, [2]string{"A", "b "}, true},
		{[2]string{"a", "bc"}, [2]string{"ab", "c"}, false},
		{pair{7, "ann"}, pair{7, "ANN"}, true},
		{pair{nil, "ann"}, pair{nil, "ANN"}, true},
		{pair{7, "ann"}, pair{8, "ann"}, false},
		{pair{true, "ann"}, pair{false, "ann"}, false},
		{[2]byte{'a'}, [2]byte{'A'}, false},
		{1.5, 2.5, false},
		{new(int), new(int), false},
	} {
		assert.Equal(t, c.want, Respelled(map[any]int{c.row: 1}, 2)(c.key), "row %v, key %v", c.row, c.key)
	}
	assert.True(t, Respelled(map[time.Time]int{local: 1}, 2)(now), "a key with a monotonic reading")
}

func TestHasSpellings(t *testing.T) {
	for _, key := range []any{"", time.Time{}, [2]string{}, struct{ n, id any }{}} {
		assert.True(t, hasSpellings(reflect.TypeOf(key)), "%T", key)
	}
	for _, key := range []any{0, [16]byte{}, struct{ a, b int }{}, new(string)} {
		assert.False(t, hasSpellings(reflect.TypeOf(key)), "%T", key)
	}
}

func TestRespelledWithMoreRowsThanKeys(t *testing.T) {
	rows := map[string]int{"ann": 1, "bob": 2, "cy": 3}
	assert.True(t, Respelled(rows, 3)("Ann"))
	assert.False(t, Respelled(rows, 2)("Ann"))
}
