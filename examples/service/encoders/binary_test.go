package encoders

import (
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"dario.cat/mergo"
	"github.com/distkit/distkit"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/expr"
	"github.com/distkit/distkit/ratelimit"
	"github.com/fxamacker/cbor/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
)

var binaryEncoders = map[string]struct {
	marshal   func(any) ([]byte, error)
	unmarshal func([]byte, any) error
}{
	"BSON": {bson.Marshal, bson.Unmarshal},
	"CBOR": {cbor.Marshal, cbor.Unmarshal},
}

// These encoders ignore MarshalText, so more types fail than in TestRoundTripOrError.
func TestBinaryRoundTripOrError(t *testing.T) {
	samples := samples()
	for _, zero := range types {
		if slices.Contains(logOnlyTypes, typeName(zero)) || slices.Contains(liveTypes, typeName(zero)) {
			continue
		}
		pointer := reflect.New(reflect.TypeOf(zero).Elem())
		hidden := fill(pointer.Elem(), samples)
		for format, e := range binaryEncoders {
			for _, v := range []reflect.Value{pointer, pointer.Elem()} {
				t.Run(fmt.Sprint(format, "/", v.Type()), func(t *testing.T) {
					holder := reflect.StructOf([]reflect.StructField{{Name: "Field", Type: v.Type()}})
					in, out := reflect.New(holder), reflect.New(holder)
					in.Elem().Field(0).Set(v)
					data, err := e.marshal(in.Elem().Interface())
					if err != nil {
						return
					}
					if _, binary := zero.(encoding.BinaryMarshaler); hidden && binary && format == "CBOR" {
						assert.Contains(t, string(data), string(must(pointer.Interface().(encoding.BinaryMarshaler).MarshalBinary())))
						return
					}
					require.False(t, hidden, "unexported state was silently dropped: %q", data)
					if err := e.unmarshal(data, out.Interface()); err != nil {
						require.ErrorContains(t, err, "no decoder found for error", "only a field of type error may fail to decode")
						return
					}
					assert.Equal(t, content(v), content(out.Elem().Field(0)), "%q", data)
				})
			}
		}
	}
}

type settings struct {
	Quota ratelimit.Quota
	Level quorum.Level
	Expr  expr.Expr
}

var production = settings{ratelimit.Monthly(1000, 15, time.UTC), quorum.InZone("eu", quorum.Majority()), must(expr.Parse("a*b + c"))}

func TestSettingsInBinaryFormats(t *testing.T) {
	for format, e := range binaryEncoders {
		for _, want := range []settings{production, {}} {
			data, err := e.marshal(want)
			require.NoError(t, err, format)
			var got settings
			require.NoError(t, e.unmarshal(data, &got), format)
			assert.Equal(t, fmt.Sprint(want), fmt.Sprint(got), format)
		}

		// A document that was stored with empty settings must still load.
		var empty struct{ Quota, Level, Expr struct{} }
		assert.NoError(t, e.unmarshal(must(e.marshal(empty)), new(settings)), format)
	}
}

// mergo replaces a struct only if it has no exported fields, so these types cannot use a guard field.
func TestMergedConfiguration(t *testing.T) {
	type config struct {
		Settings settings
		Secret   distkit.SecretKey
	}
	got := config{
		settings{ratelimit.Monthly(5, 1, time.UTC), quorum.Count(1), must(expr.Parse("a"))},
		must(distkit.NewSecret([]byte("for development."))),
	}
	want := config{production, must(distkit.NewSecret([]byte("for production..")))}
	require.NoError(t, mergo.Merge(&got, want, mergo.WithOverride))
	require.Equal(t, want, got)
}
