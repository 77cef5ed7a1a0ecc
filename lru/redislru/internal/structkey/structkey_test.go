package structkey

import (
	"encoding/hex"
	"errors"
	"math"
	"net/netip"
	"strconv"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func shapeOf(t *testing.T, key any) string {
	t.Helper()
	shape, err := Shape(key)
	require.NoError(t, err)
	return shape
}

type owner struct {
	Org string
	id  uint16
}

// handle is a uintptr with text methods, which reject zero.
type handle uintptr

func (h *handle) MarshalText() ([]byte, error) {
	if *h == 0 {
		return nil, errors.New("it is zero")
	}
	return strconv.AppendUint(nil, uint64(*h), 16), nil
}

func (h *handle) UnmarshalText(text []byte) error {
	n, err := strconv.ParseUint(string(text), 16, 32)
	*h = handle(n)
	return err
}

type everything struct {
	owner
	Parent struct{ Owner owner }
	Slug   string
	Month  time.Month // has a String method
	big    uint64
	live   bool
	sum    [2]byte
	day    time.Time
	ID     uuid.UUID
	Addr   netip.Addr
	handle handle `json:"-"`
	_      int
	_      *int
	_      struct{}
}

const everythingText = "Addr=%3A%3A1&ID=ab000000-0000-0000-0000-000000000000&Month=5&Parent.Owner.Org=b&Parent.Owner.id=2" +
	"&Slug=x%26y%3D%3B+%FF&_=0&big=18446744073709551615&day=2027-01-03T00%3A00%3A00Z&handle=ff&live=true&owner.Org=a&owner.id=1&sum=abcd"

// Different releases share these texts and shapes through Redis, so they must never change.
func TestEveryKind(t *testing.T) {
	key := everything{
		owner: owner{"a", 1}, Slug: "x&y=; \xff", Month: time.May, big: math.MaxUint64, live: true, sum: [2]byte{0xab, 0xcd},
		day: time.Date(2027, 1, 3, 0, 0, 0, 0, time.UTC), ID: uuid.UUID{0xab}, Addr: netip.IPv6Loopback(), handle: 255,
	}
	key.Parent.Owner = owner{"b", 2}
	assert.Equal(t, "struct:Addr=text.Addr&ID=text.UUID&Month=int&Parent.Owner.Org=string&Parent.Owner.id=uint"+
		"&Slug=string&_=int&big=uint&day=text.Time&handle=text.handle&live=bool&owner.Org=string&owner.id=uint&sum=bytes2", shapeOf(t, new(everything)))

	text, err := Format(&key)
	require.NoError(t, err)
	assert.Equal(t, everythingText, text)
	var parsed everything
	require.True(t, Parse(text, &parsed))
	assert.Equal(t, key, parsed)

	_, err = Format(new(everything))
	assert.EqualError(t, err, "field handle: it is zero")
}

func TestShapes(t *testing.T) {
	type name string
	shape := shapeOf(t, new(owner))
	assert.Equal(t, shape, shapeOf(t, new(struct {
		id  uint64
		Org name
	})), "order, width and type names must not matter")
	assert.Equal(t, "struct:", shapeOf(t, new(struct{})))

	seen := map[string]bool{}
	for _, key := range []any{
		new(struct{ F string }),
		new(struct{ G string }),
		new(struct{ F, G string }),
		new(struct{ F, _ string }),
		new(struct{ F int }),
		new(struct{ F uint }),
		new(struct{ F bool }),
		new(struct{ F [16]byte }),
		new(struct{ F [20]byte }),
		new(struct{ F uuid.UUID }),
		new(struct{ F time.Time }),
		new(struct{ F struct{ F string } }),
	} {
		shape := shapeOf(t, key)
		assert.False(t, seen[shape], "two types have the shape %s", shape)
		seen[shape] = true
	}
}

func TestOtherTypes(t *testing.T) {
	assert.False(t, Is(new(string)))
	assert.False(t, Is(new(handle)))
	assert.False(t, Is(new(*owner)))
	assert.False(t, Is(new(time.Time)))
	assert.False(t, Is(new(struct{ time.Time })), "the promoted MarshalText must be kept")
}

func TestUnsupportedFields(t *testing.T) {
	for want, key := range map[string]any{
		"F has type float64":      new(struct{ F, G float64 }),
		"F has type complex64":    new(struct{ F complex64 }),
		"F has type uintptr":      new(struct{ F uintptr }),
		"F has type *time.Time":   new(struct{ F *time.Time }),
		"F has type interface {}": new(struct{ F any }),
		"F has type structkey.T":  new(struct{ F Text }),
		"F has type chan int":     new(struct{ F chan int }),
		"F has type [2]int":       new(struct{ F [2]int }),
		"F.g has type *int":       new(struct{ F struct{ g *int } }),
	} {
		_, err := Shape(key)
		assert.ErrorContains(t, err, "field "+want)
	}
}

func TestParseInvalidText(t *testing.T) {
	type key struct {
		N   int8
		On  bool
		Sum [1]byte
		H   handle
	}
	require.True(t, Parse("H=1&N=127&On=true&Sum=ff", new(key)))
	for _, text := range []string{
		"", "%", "H=x&N=1&On=true&Sum=ff", "H=1&N=128&On=true&Sum=ff", "H=1&N=1&On=yes&Sum=ff",
		"H=1&N=1&On=true&Sum=", "H=1&N=1&On=true&Sum=zz", "H=1&N=1&On=true&Sum=" + hex.EncodeToString(make([]byte, 1000)),
	} {
		assert.False(t, Parse(text, new(key)), "%.100q", text)
	}
}

// FuzzParse checks that a parsed key's text parses to a key with the same text.
func FuzzParse(f *testing.F) {
	f.Add(everythingText)
	f.Fuzz(func(t *testing.T, input string) {
		var key, again everything
		if !Parse(input, &key) {
			return
		}
		if text, err := Format(&key); err == nil {
			require.True(t, Parse(text, &again))
			textAgain, err := Format(&again)
			require.NoError(t, err)
			require.Equal(t, text, textAgain)
		}
	})
}
