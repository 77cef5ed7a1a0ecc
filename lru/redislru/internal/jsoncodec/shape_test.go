package jsoncodec

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"math/big"
	"net/netip"
	"reflect"
	"strconv"
	"testing"
	"time"

	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/ring"
	"github.com/distkit/distkit/vclock"
	"github.com/distkit/distkit/vclock/hlc"
	"github.com/distkit/distkit/vclock/itc"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These are later versions of a type that counts cents, and they encode it as dollars.
type (
	streamedCents int
	appendedCents int
)

func (c *streamedCents) MarshalJSONTo(enc *jsontext.Encoder) error {
	return jsonv2.MarshalEncode(enc, int(*c)/100)
}

func (c *streamedCents) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	err := jsonv2.UnmarshalDecode(dec, (*int)(c))
	*c *= 100
	return err
}

func (c appendedCents) AppendText(b []byte) ([]byte, error) {
	return strconv.AppendInt(b, int64(c)/100, 10), nil
}

func (c *appendedCents) UnmarshalText(text []byte) error {
	dollars, err := strconv.Atoi(string(text))
	*c = appendedCents(dollars * 100)
	return err
}

// assertMiss checks that neither value's type accepts the other's encoding.
func assertMiss(t *testing.T, a, b any) {
	t.Helper()
	for _, pair := range [][2]any{{a, b}, {b, a}} {
		data, err := New(reflect.TypeOf(pair[0])).Marshal(pair[0])
		require.NoError(t, err)
		got := reflect.New(reflect.TypeOf(pair[1]))
		err = New(got.Type().Elem()).Unmarshal(data, got.Interface())
		assert.ErrorContains(t, err, "does not match the current definition", "%#v was read as %#v", pair[0], got.Elem())
	}
}

func TestTypeGainsMarshaler(t *testing.T) {
	assertMiss(t, 2000, streamedCents(2000))
	assertMiss(t, struct{ Price int }{2000}, struct{ Price streamedCents }{2000})
	assertMiss(t, 2000, appendedCents(2000))
	assertMiss(t, map[int]bool{2000: true}, map[appendedCents]bool{2000: true})
}

// marshaledCents encodes cents as cents. migratedCents keeps that method, but MarshalJSONTo takes precedence.
type (
	marshaledCents int
	migratedCents  int
)

func (c marshaledCents) MarshalJSON() ([]byte, error) { return json.Marshal(int(c)) }
func (c migratedCents) MarshalJSON() ([]byte, error)  { return json.Marshal(int(c)) }

func (c *migratedCents) MarshalJSONTo(enc *jsontext.Encoder) error {
	return (*streamedCents)(c).MarshalJSONTo(enc)
}

func (c *migratedCents) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	return (*streamedCents)(c).UnmarshalJSONFrom(dec)
}

func TestTypeChangesMarshaler(t *testing.T) {
	assertMiss(t, marshaledCents(2000), streamedCents(2000))
	assertMiss(t, marshaledCents(2000), migratedCents(2000))
	assertMiss(t, marshaledCents(2000), appendedCents(2000))
	assertMiss(t, appendedCents(2000), streamedCents(2000))
}

// These types have AppendText beside an older method. The hash is the one that 1ba1ebd4 stores.
func TestStandardTypesKeepHash(t *testing.T) {
	type value struct {
		At   time.Time
		Addr netip.Addr
		Sum  big.Int
		Raw  json.RawMessage
	}
	assert.Equal(t, "34007415d6f912ea", shapeHash(reflect.TypeFor[value]()))
}

// A shape hash covers private fields, so changing one in these types makes the L2 values that contain it miss during
// a deploy. If that is intended, update the hash and add an upgrade step. The hashes are those that dd45dcc0 stores.
func TestLibraryTypesKeepHash(t *testing.T) {
	for typ, want := range map[reflect.Type]string{
		reflect.TypeFor[bloom.Classic]():           "f25aa6f6e86fe0be",
		reflect.TypeFor[bloom.Counting]():          "8fc9004a50021c66",
		reflect.TypeFor[bloom.Filter]():            "c55bbc7fcb470586",
		reflect.TypeFor[bloom.Rotating]():          "7bf6bbe19228bfef",
		reflect.TypeFor[bloom.Scalable]():          "b48197bab6cef394",
		reflect.TypeFor[bloom.Static]():            "29affb197df3782a",
		reflect.TypeFor[cms.Sketch]():              "191f3a7c27e24a60",
		reflect.TypeFor[cms.TopK]():                "f17c0a8df6a3a66f",
		reflect.TypeFor[cms.Trending]():            "c9d388aee6684fae",
		reflect.TypeFor[cms.Window]():              "21b529a4933c54a8",
		reflect.TypeFor[cms.TopKWindow]():          "ff2dcad1156e6490",
		reflect.TypeFor[hll.ExaLogLog]():           "4f9980b368007b51",
		reflect.TypeFor[hll.Redis]():               "e9e2be9bf730df69",
		reflect.TypeFor[hll.Sketch]():              "003410949bfe3e2e",
		reflect.TypeFor[hll.Window]():              "954aaa3d2f2e4838",
		reflect.TypeFor[merkle.Tree]():             "57398de0361f1e0a",
		reflect.TypeFor[ring.Ring]():               "64ce8d4598d1c9b0",
		reflect.TypeFor[ring.Table]():              "44c9c88bb334558e",
		reflect.TypeFor[vclock.Clock]():            "bfae81fe94ed09a3",
		reflect.TypeFor[vclock.Siblings[string]](): "f3b5d8a776471e08",
		reflect.TypeFor[itc.Stamp]():               "5227993f29cefe1f",
		reflect.TypeFor[hlc.Timestamp]():           "14513a241191c1fd",
	} {
		assert.Equal(t, want, shapeHash(typ), "%v", typ)
	}
}

// json.Number has gained MarshalJSONTo without a change of encoding.
func TestNumberKeepsHash(t *testing.T) {
	assert.Equal(t, shapeHash(reflect.TypeFor[string]()), shapeHash(reflect.TypeFor[json.Number]()))
}

func TestPlainCodecHasNoHash(t *testing.T) {
	data, err := NewPlain(reflect.TypeFor[streamedCents]()).Marshal(streamedCents(2000))
	require.NoError(t, err)
	assert.Equal(t, "20", string(data))
}

// option has only the streaming methods.
type option[T any] struct {
	value T
	ok    bool
}

func some[T any](value T) option[T] { return option[T]{value, true} }

func (o option[T]) MarshalJSONTo(enc *jsontext.Encoder) error {
	if !o.ok {
		return enc.WriteToken(jsontext.Null)
	}
	return jsonv2.MarshalEncode(enc, o.value)
}

func (o *option[T]) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	o.ok = dec.PeekKind() != 'n'
	return jsonv2.UnmarshalDecode(dec, &o.value)
}

// wholeSeconds drops its time's fraction and zone.
type wholeSeconds struct{ at time.Time }

func (w wholeSeconds) MarshalJSONTo(enc *jsontext.Encoder) error {
	return jsonv2.MarshalEncode(enc, w.at.Unix())
}

func (w *wholeSeconds) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	var seconds int64
	err := jsonv2.UnmarshalDecode(dec, &seconds)
	w.at = time.Unix(seconds, 0).UTC()
	return err
}

func TestLossWithStreamingMarshaler(t *testing.T) {
	type event struct{ At time.Time }
	type embedding struct{ option[time.Time] }
	now, zone := time.Now(), time.FixedZone("EST", -5*3600)
	assert.NoError(t, encodeError(option[time.Time]{}))
	assert.NoError(t, encodeError(some(now)))
	assert.NoError(t, encodeError(some(now.In(zone))))
	assert.NoError(t, encodeError(some(&now)))
	assert.NoError(t, encodeError(some([]event{{now}})))
	assert.NoError(t, encodeError(some(map[string]event{"a": {now}})))
	assert.NoError(t, encodeError(map[string]option[time.Time]{"a": some(now)}))
	assert.NoError(t, encodeError(embedding{some(now)}))
	assert.NoError(t, encodeError(map[string]embedding{"a": {some(now)}}))
	assert.NoError(t, encodeError(wholeSeconds{time.Unix(1, 0).UTC()}))

	assert.ErrorContains(t, encodeError(streamedCents(2001)), "does not preserve value")
	assert.ErrorContains(t, encodeError(some(struct{ Name, hash string }{"a", "b"})), "does not preserve value.value.hash")
	assert.ErrorContains(t, encodeError(wholeSeconds{time.Unix(1, 1).UTC()}), "does not preserve value.at")
	assert.ErrorContains(t, encodeError(wholeSeconds{time.Unix(1, 0).In(zone)}), "does not preserve value.at")
	assert.ErrorContains(t, encodeError(struct{ at time.Time }{now}), "does not preserve value.at")
}
