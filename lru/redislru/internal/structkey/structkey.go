// Package structkey converts struct keys without MarshalText to and from URL queries, such as
// "Slug=x&Tenant=acme". Releases share that text through Redis, so it must never change.
package structkey

import (
	"encoding"
	"encoding/hex"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"sync"
)

// Text is implemented by pointers to types that marshal as text.
type Text interface {
	encoding.TextMarshaler
	encoding.TextUnmarshaler
}

// A Layout lists the fields of a struct type, with those of nested structs in their place.
type Layout struct {
	// Shape holds the fields' names and kinds, as in "struct:ID=int&Tenant=string". Types with the same shape
	// give a key the same text.
	Shape string
	// Err names the first unsupported field. If it is set, the methods must not be called.
	Err error

	fields []field
}

type field struct {
	name   string // such as "Owner.ID" in a nested struct
	index  []int
	isText bool
	blank  bool
}

var layouts sync.Map // from reflect.Type to *Layout

// Of returns t's layout, or nil unless t is a struct without MarshalText. It calls none of the fields' methods,
// which may reject a zero value.
func Of(t reflect.Type) *Layout {
	if t.Kind() != reflect.Struct {
		return nil
	}
	if l, ok := layouts.Load(t); ok {
		return l.(*Layout)
	}
	var l *Layout
	if !reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		l = new(Layout)
		kinds := url.Values{}
		l.addFields(t, "", nil, kinds)
		l.Shape = "struct:" + kinds.Encode()
	}
	layouts.Store(t, l)
	return l
}

// addFields adds the fields of t, which is the key's type or the nested struct at index.
func (l *Layout) addFields(t reflect.Type, prefix string, index []int, kinds url.Values) {
	for sf := range t.Fields() {
		f := field{name: prefix + sf.Name, index: slices.Concat(index, sf.Index), blank: sf.Name == "_"}
		switch kind := sf.Type.Kind(); {
		case kind == reflect.String || kind == reflect.Bool: // methods are ignored, as for a key of this kind
			kinds.Set(f.name, kind.String())
		case reflect.Int <= kind && kind <= reflect.Uint64:
			kinds.Set(f.name, "int")
		case f.blank: // only the blank fields above are in the text that releases have stored
			continue
		case reflect.PointerTo(sf.Type).Implements(reflect.TypeFor[Text]()):
			f.isText = true
			kinds.Set(f.name, "text."+sf.Type.Name()) // another type can write the same ID differently
		case kind == reflect.Array && sf.Type.Elem().Kind() == reflect.Uint8:
			kinds.Set(f.name, "bytes"+strconv.Itoa(sf.Type.Len()))
		case kind == reflect.Struct:
			l.addFields(sf.Type, f.name+".", f.index, kinds)
			continue
		case l.Err == nil:
			l.Err = fmt.Errorf("field %s has type %v, want a string, an integer, a bool, a byte array, a struct of those, or a non-pointer type with MarshalText and UnmarshalText", f.name, sf.Type)
		}
		l.fields = append(l.fields, f)
	}
}

// in returns the field of the struct that key points to. The result is settable even if the field is unexported.
func (f field) in(key any) reflect.Value {
	v := reflect.ValueOf(key).Elem().FieldByIndex(f.index)
	if f.blank { // == ignores it, so the text must too
		return reflect.New(v.Type()).Elem()
	}
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
}

// Format returns the text of the struct that key points to. It ignores the fields' String methods, which may
// give different values the same text.
func (l *Layout) Format(key any) (string, error) {
	query := url.Values{}
	for _, f := range l.fields {
		if v := f.in(key); !f.isText {
			query.Set(f.name, FormatBasic(v))
		} else if text, err := v.Addr().Interface().(Text).MarshalText(); err == nil {
			query.Set(f.name, string(text))
		} else {
			return "", fmt.Errorf("field %s: %w", f.name, err)
		}
	}
	return query.Encode(), nil
}

// Parse is the inverse of Format. It returns false if text is not a valid key.
func (l *Layout) Parse(text string, key any) (ok bool) {
	query, err := url.ParseQuery(text)
	for _, f := range l.fields {
		switch v := f.in(key); {
		case err != nil:
		case f.isText:
			err = v.Addr().Interface().(Text).UnmarshalText([]byte(query.Get(f.name)))
		case !ParseBasic(query.Get(f.name), v):
			return false
		}
	}
	return err == nil
}

// FormatBasic returns the text of a string, an integer, a bool or an addressable byte array.
func FormatBasic(v reflect.Value) string {
	switch {
	case v.CanInt():
		return strconv.FormatInt(v.Int(), 10)
	case v.CanUint():
		return strconv.FormatUint(v.Uint(), 10)
	case v.Kind() == reflect.Bool:
		return strconv.FormatBool(v.Bool())
	case v.Kind() == reflect.Array:
		return hex.EncodeToString(v.Bytes())
	}
	return v.String()
}

// ParseBasic is the inverse of FormatBasic. It sets v, and returns false if text is not valid for v's type.
func ParseBasic(text string, v reflect.Value) (ok bool) {
	switch {
	case v.CanInt():
		n, err := strconv.ParseInt(text, 10, v.Type().Bits())
		v.SetInt(n)
		return err == nil
	case v.CanUint():
		n, err := strconv.ParseUint(text, 10, v.Type().Bits())
		v.SetUint(n)
		return err == nil
	case v.Kind() == reflect.Bool:
		b, err := strconv.ParseBool(text)
		v.SetBool(b)
		return err == nil
	case v.Kind() == reflect.Array:
		data, err := hex.DecodeString(text)
		copy(v.Bytes(), data)
		return err == nil && len(data) == v.Len()
	}
	v.SetString(text)
	return true
}
