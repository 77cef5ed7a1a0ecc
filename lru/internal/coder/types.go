package coder

import "reflect"

// Types are a cache's key and value types.
type Types struct {
	Key, Value reflect.Type
	Boxed      bool // the cache stores both as interface values
}

// Coders returns the Coders for t.
func (t Types) Coders() (keys, values Coder, err error) {
	if keys, err = New(t.Key, "key type"); err != nil {
		return keys, values, err
	}
	if values, err = New(t.Value, "value type"); err != nil || !t.Boxed {
		return keys, values, err
	}
	return boxedCoder(keys, t.Key), boxedCoder(values, t.Value), nil
}

// boxedCoder adapts the Coder for t to interface values that hold a t. The result is not safe for
// concurrent use.
func boxedCoder(c Coder, t reflect.Type) Coder {
	p := reflect.New(t)
	pointer, scratch := p.Interface(), p.Elem()
	return Coder{
		c.Code,
		func(b []byte, v any) ([]byte, error) {
			scratch.Set(reflect.ValueOf(*v.(*any)))
			return c.Append(b, pointer)
		},
		func(b []byte, v any) ([]byte, error) {
			scratch.SetZero()
			rest, err := c.Take(b, pointer)
			*v.(*any) = scratch.Interface()
			return rest, err
		},
	}
}
