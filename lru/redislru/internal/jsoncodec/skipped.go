package jsoncodec

import (
	"fmt"
	"reflect"
	"sync"
)

// isSkipped reports whether field's tag tells encoding/json to skip it.
func isSkipped(field reflect.StructField) bool { return field.Tag.Get("json") == "-" }

// findClearedField searches a value with a custom marshaler for a field tagged `json:"-"` that the
// round trip cleared. Comparing encodings cannot reveal this, because both omit the field.
//
// Other changes are not losses. A marshaler may encode a tagged field in its own format, such as a
// time in whole seconds, and may normalize an untagged one to zero, such as a URL's RawPath.
func findClearedField(original, decoded reflect.Value) (path string, lost bool) {
	var c comparison // separate from the caller's, which may have visited the same pointers
	return c.cleared(original, decoded)
}

// cleared implements findClearedField. If b is invalid or has another type, the round trip dropped
// this part of the value, and b counts as zero.
func (c *comparison) cleared(a, b reflect.Value) (path string, lost bool) {
	if !a.IsValid() || !canHoldSkippedField(a.Type()) {
		return "", false
	}
	if !b.IsValid() || b.Type() != a.Type() {
		b = reflect.Zero(a.Type())
	}
	if isReference(a) && (a.Pointer() == b.Pointer() || c.visited(a, b)) {
		return "", false
	}
	switch a.Kind() {
	case reflect.Pointer, reflect.Interface:
		return c.cleared(a.Elem(), b.Elem())
	case reflect.Struct:
		return c.clearedInFields(a, b)
	case reflect.Slice, reflect.Array:
		for i := range a.Len() {
			var other reflect.Value
			if i < b.Len() {
				other = b.Index(i)
			}
			if path, lost := c.cleared(a.Index(i), other); lost {
				return fmt.Sprintf("[%d]%s", i, path), true
			}
		}
	case reflect.Map:
		for entry := a.MapRange(); entry.Next(); {
			if path, lost := c.cleared(entry.Value(), b.MapIndex(entry.Key())); lost {
				return "[...]" + path, true
			}
		}
	}
	return "", false
}

func (c *comparison) clearedInFields(a, b reflect.Value) (path string, lost bool) {
	for i := range a.NumField() {
		field, decoded := a.Type().Field(i), b.Field(i)
		private := !field.IsExported() && !field.Anonymous
		switch {
		case isSkipped(field) && isEmpty(decoded):
			path, lost = c.differ(a.Field(i), decoded, skippedPart)
		case private && (isReference(decoded) || decoded.Kind() == reflect.Interface) && decoded.IsNil():
			// The field is not encoded, and may refer to something that is in use, such as a client.
		default:
			path, lost = c.cleared(a.Field(i), decoded)
		}
		if lost {
			return "." + field.Name + path, true
		}
	}
	return "", false
}

func isReference(v reflect.Value) bool {
	return v.Kind() == reflect.Pointer || v.Kind() == reflect.Slice || v.Kind() == reflect.Map
}

func isEmpty(v reflect.Value) bool {
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() == 0
	}
	return v.IsZero()
}

var skippedFieldTypes sync.Map // caches canHoldSkippedField's result for each reflect.Type

// canHoldSkippedField reports whether a value of type t can contain a field tagged `json:"-"`. It
// keeps the search out of the internals of types such as time.Time and big.Int.
func canHoldSkippedField(t reflect.Type) bool {
	found, ok := skippedFieldTypes.Load(t)
	if !ok {
		found = reachesSkippedField(t, map[reflect.Type]bool{})
		skippedFieldTypes.Store(t, found)
	}
	return found.(bool)
}

func reachesSkippedField(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return reachesSkippedField(t.Elem(), seen)
	case reflect.Struct:
		for field := range t.Fields() {
			if isSkipped(field) || reachesSkippedField(field.Type, seen) {
				return true
			}
		}
	}
	return t.Kind() == reflect.Interface
}
