package own

import (
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
)

func TestKey(t *testing.T) {
	type category string
	type filter struct{ category category }
	type query struct {
		Search       string
		filter       filter
		tags         [2]string
		after, unset any
		id           [16]byte
		client       netip.Addr
		limit        *int
	}
	limit := new(int)
	newQuery := func(text func(string) string) query {
		return query{
			Search: text("green"),
			filter: filter{category(text("tea"))},
			tags:   [2]string{text("new"), text("sale")},
			after:  filter{category(text("coffee"))},
			id:     [16]byte{1},
			client: netip.MustParseAddr("fe80::1%eth0"),
			limit:  limit,
		}
	}

	var b testkit.Buffers
	original := newQuery(b.String)
	copied, name, boxed := Key(original), Key(b.String("ann")), Key[any](b.String("bob"))
	b.Reuse()
	assert.Equal(t, newQuery(func(s string) string { return s }), copied)
	assert.Same(t, limit, copied.limit)
	assert.Nil(t, copied.unset)
	assert.Equal(t, "ann", name)
	assert.Equal(t, "bob", boxed)
	assert.Equal(t, filter{"xxxxxx"}, original.after, "the caller's interface must not be modified")
}

func TestKeyWithoutStrings(t *testing.T) {
	type id struct {
		tenant int
		row    [16]byte
	}
	key := id{1000, [16]byte{1}}
	boxed := any(key)
	testkit.NoAllocs(t, "struct", func() { key = Key(key) })
	testkit.NoAllocs(t, "interface", func() { boxed = Key(boxed) })
	assert.Nil(t, Key[any](nil))
}

func TestNeeded(t *testing.T) {
	for _, key := range []any{"", [2]string{}, struct{ a any }{}, struct{ a [1]struct{ b label } }{}} {
		assert.True(t, Needed(reflect.TypeOf(key)), "%T", key)
	}
	for _, key := range []any{0, [16]byte{}, new(string), time.Time{}, netip.Addr{}, struct{ a, b int }{}} {
		assert.False(t, Needed(reflect.TypeOf(key)), "%T", key)
	}
}
