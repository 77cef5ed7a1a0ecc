// Package structkey converts struct keys without MarshalText to and from URL queries, such as
// "Slug=x&Tenant=acme". Releases share that text through Redis, so it must never change.
//
// Each function's key is a pointer to the struct.
package structkey

import (
	"encoding"
	"encoding/hex"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Text is implemented by pointers to types that marshal as text.
type Text interface {
	encoding.TextMarshaler
	encoding.TextUnmarshaler
}

// Is reports whether key points to a struct without MarshalText.
func Is(key any) bool {
	_, marshals := key.(encoding.TextMarshaler)
	return !marshals && reflect.TypeOf(key).Elem().Kind() == reflect.Struct
}

type field struct {
	name  string        // such as "Owner.ID" in a nested struct
	value reflect.Value // settable even if the field is unexported, but not if it is blank
	text  Text          // nil unless the field's methods define its text
}

// appendFields appends key's fields, with those of nested structs in their place.
func appendFields(fields []field, prefix string, key any) []field {
	for sf, v := range reflect.ValueOf(key).Elem().Fields() {
		name, pointer := prefix+sf.Name, reflect.NewAt(sf.Type, v.Addr().UnsafePointer())
		switch {
		case sf.Name == "_": // == ignores its value, but releases have stored a blank scalar as zero
			if isScalar(v.Kind()) {
				fields = append(fields, field{name, reflect.Zero(sf.Type), nil})
			}
		case isScalar(v.Kind()): // releases have ignored its methods
			fields = append(fields, field{name, pointer.Elem(), nil})
		case Is(pointer.Interface()):
			fields = appendFields(fields, name+".", pointer.Interface())
		default:
			text, _ := pointer.Interface().(Text)
			fields = append(fields, field{name, pointer.Elem(), text})
		}
	}
	return fields
}

func isScalar(kind reflect.Kind) bool {
	return kind == reflect.String || kind == reflect.Bool || reflect.Int <= kind && kind <= reflect.Uint64
}

// AlwaysRoundTrips reports whether key points to a struct for which Parse always undoes Format. Only a field's own
// MarshalText can lose information.
func AlwaysRoundTrips(key any) bool {
	return Is(key) && !slices.ContainsFunc(appendFields(nil, "", key), func(f field) bool { return f.text != nil })
}

// Shape returns the names and kinds of key's fields, as in "struct:ID=int&Tenant=string". Types with the same
// shape give a key the same text. It calls none of the fields' methods, which may reject a zero value.
//
// The error names the first unsupported field. Format and Parse require a type that has none.
func Shape(key any) (string, error) {
	kinds := url.Values{}
	for _, f := range appendFields(nil, "", key) {
		switch t := f.value.Type(); {
		case isScalar(t.Kind()): // an integer's size does not affect its text, but its sign does
			kinds.Set(f.name, strings.TrimRight(t.Kind().String(), "0123456789"))
		case f.text != nil: // another type can write the same ID differently
			kinds.Set(f.name, "text."+t.Name())
		case t.Kind() == reflect.Array && t.Elem().Kind() == reflect.Uint8:
			kinds.Set(f.name, "bytes"+strconv.Itoa(t.Len()))
		default:
			return "", fmt.Errorf("field %s has type %v, want a string, an integer, a bool, a byte array, a struct of those, or a non-pointer type with MarshalText and UnmarshalText", f.name, t)
		}
	}
	return "struct:" + kinds.Encode(), nil
}

// Format returns key's text. It ignores the fields' String methods, which may give different values the same text.
func Format(key any) (string, error) {
	query := url.Values{}
	for _, f := range appendFields(nil, "", key) {
		if f.text == nil {
			query.Set(f.name, FormatBasic(f.value))
		} else if text, err := f.text.MarshalText(); err == nil {
			query.Set(f.name, string(text))
		} else {
			return "", fmt.Errorf("field %s: %w", f.name, err)
		}
	}
	return query.Encode(), nil
}

// Parse is the inverse of Format. It sets key, and returns false if text is not valid.
func Parse(text string, key any) (ok bool) {
	query, err := url.ParseQuery(text)
	ok = err == nil
	for _, f := range appendFields(nil, "", key) {
		if f.text != nil {
			ok = ok && f.text.UnmarshalText([]byte(query.Get(f.name))) == nil
		} else if f.value.CanSet() {
			ok = ok && ParseBasic(query.Get(f.name), f.value)
		}
	}
	return ok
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
