package testkit

import (
	"bytes"
	"database/sql/driver"
	"encoding"
	"encoding/gob"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"
)

// TestByValue tests the safeguards on types whose copies would share memory. Given pointers to
// populated values, it checks that:
//
//   - go vet reports copies of the type.
//   - Encoders return an error if the value is passed without a pointer, alone or in a struct.
//   - Printing the pointer, or a struct with an exported field of the type, produces one line that
//     does not contain the secret.
func TestByValue(t *testing.T, secret []byte, pointers ...any) {
	t.Helper()
	for _, p := range pointers {
		t.Run(fmt.Sprintf("%T", p), func(t *testing.T) {
			value := reflect.ValueOf(p).Elem()
			if !isLock(value.Type()) {
				t.Errorf("%v contains no lock or copy guard, so go vet cannot warn about copies", value.Type())
			}
			holder := reflect.New(reflect.StructOf([]reflect.StructField{{Name: "Field", Type: value.Type()}})).Elem()
			holder.Field(0).Set(value)
			for name, v := range map[string]any{"value": value.Interface(), "struct": holder.Interface()} {
				for encoder, encode := range encoders {
					if data, err := encode(v); err == nil {
						t.Errorf("%s encoded a %s passed by value as %q, want an error", encoder, name, data)
					}
				}
			}
			testOneLine(t, secret, p)
			none := reflect.Zero(reflect.TypeOf(p)).Interface()
			if got := slog.AnyValue(none).Resolve().String(); got != "<nil>" {
				t.Errorf("log/slog writes a nil pointer as %.100q, want <nil>", got)
			}
			// fmt calls methods on exported fields, so also print the enclosing struct. Skip
			// concurrent types: their constructors return pointers and they have no decoder, so
			// they are never stored by value.
			if _, ok := p.(encoding.BinaryUnmarshaler); ok {
				testOneLine(t, secret, holder.Addr().Interface())
				testOneLine(t, secret, holder.Interface())
			}
		})
	}
}

var encoders = map[string]func(v any) ([]byte, error){
	"encoding/json": json.Marshal,
	"encoding/xml":  xml.Marshal,
	"encoding/gob": func(v any) ([]byte, error) {
		var b bytes.Buffer
		err := gob.NewEncoder(&b).Encode(v)
		return b.Bytes(), err
	},
	"database/sql": func(v any) ([]byte, error) {
		stored, err := driver.DefaultParameterConverter.ConvertValue(v)
		return fmt.Append(nil, stored), err
	},
}

// isLock reports whether go vet's copylocks check treats typ as a lock. It looks for a Lock method
// with a pointer receiver on the struct or, recursively, its fields.
func isLock(typ reflect.Type) bool {
	if typ.Kind() != reflect.Struct {
		return false
	}
	lock, onPointer := reflect.PointerTo(typ).MethodByName("Lock")
	if _, onValue := typ.MethodByName("Lock"); onPointer && !onValue && lock.Type.NumIn() == 1 {
		return true
	}
	for field := range typ.Fields() {
		if isLock(field.Type) {
			return true
		}
	}
	return false
}

// testOneLine checks that fmt and log/slog print p as one short line without the secret.
func testOneLine(t *testing.T, secret []byte, p any) {
	t.Helper()
	var log bytes.Buffer
	slog.New(slog.NewTextHandler(&log, nil)).Info("", "value", p)
	for _, format := range []string{"%v", "%+v", "%s"} {
		log.WriteString(fmt.Sprintf(format, p))
	}
	for i, line := range strings.SplitAfter(log.String(), "\n") {
		if len(line) > 1000 || i > 1 {
			t.Errorf("log output has %d bytes, want one line of at most 1000: %.100q", log.Len(), line)
		}
	}
	for _, form := range []string{"%s", "%x", "%v", "%X"} {
		if printed := strings.Trim(fmt.Sprintf(form, secret), "[]"); len(secret) > 0 && strings.Contains(log.String(), printed) {
			t.Errorf("log output leaks the secret as %q", printed)
		}
	}
}
