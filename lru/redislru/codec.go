package redislru

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
)

// codec serializes L2 values.
type codec[V any] struct {
	encode func(V) ([]byte, error)
	decode func([]byte) (V, error)
}

// errNoShapeHash means that a value is plain JSON without a shape hash, as written by older
// releases. Such a value counts as a miss, but is not reported to the error handler.
var errNoShapeHash = errors.New("cached value has no shape hash")

// newCodec returns the codec set by WithCodec, or the default JSON codec.
func newCodec[V any](c *config) codec[V] {
	if !c.Has(optCodec) {
		return jsonCodec[V]()
	}
	return codec[V]{
		encode: func(value V) ([]byte, error) { return c.marshal(value) },
		decode: func(data []byte) (value V, err error) {
			err = c.unmarshal(data, &value)
			return value, err
		},
	}
}

// jsonCodec returns the default codec, which writes JSON followed by a newline and V's shapeHash.
// Older releases ignore everything after the JSON.
func jsonCodec[V any]() codec[V] {
	suffix := []byte("\n" + shapeHash(reflect.TypeFor[V]()))
	encode := func(value V) ([]byte, error) {
		data, err := json.Marshal(&value) // pass a pointer so that pointer-receiver marshalers apply
		if err != nil {
			return nil, err
		}

		// Decode the result to verify that other processes would see the same value.
		var decoded V
		if err := json.Unmarshal(data, &decoded); err != nil {
			return nil, fmt.Errorf("its JSON cannot be decoded, so it is not stored in Redis (see WithCodec): %w", err)
		}
		if path, lost := findLoss(&value, &decoded); lost {
			return nil, fmt.Errorf("JSON does not preserve value%s of a %T, so the value is not stored in Redis; see WithCodec", path, value)
		}
		return append(data, suffix...), nil
	}
	decode := func(data []byte) (value V, err error) {
		if text, ok := bytes.CutSuffix(data, suffix); ok {
			err = json.Unmarshal(text, &value)
			return value, err
		}
		if json.Valid(data) {
			return value, errNoShapeHash
		}
		return value, fmt.Errorf("cached value does not match the current definition of %v", reflect.TypeFor[V]())
	}
	return codec[V]{encode: encode, decode: decode}
}
