// Package setting provides helpers for parsing settings from configuration files.
package setting

import (
	"encoding"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// Fold returns a name in lower case and without blanks, hyphens and underscores, so that
// "token bucket", "TokenBucket" and "TOKEN_BUCKET" are equal.
func Fold(name string) string {
	return strings.ToLower(strings.Join(strings.Fields(strings.NewReplacer("-", "", "_", "").Replace(name)), ""))
}

// Enum sets *v to the constant that text names. names has the constants from 0 on. Enum also
// accepts a number, which is what encoders write; the constructors check its range.
func Enum[T ~uint8](v *T, text []byte, what string, names ...string) error {
	if n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 8); err == nil {
		*v = T(n)
		return nil
	}
	for i, name := range names {
		if Fold(name) == Fold(string(text)) {
			*v = T(i)
			return nil
		}
	}
	return fmt.Errorf("%s is %.64q, want one of %s", what, text, strings.Join(names, ", "))
}

// JSON passes a JSON string or number to v. encoding/json itself refuses a number for a type with
// UnmarshalText. As usual, null changes nothing.
func JSON(v encoding.TextUnmarshaler, data []byte) error {
	if string(data) == "null" {
		return nil
	}
	var text string
	if json.Unmarshal(data, &text) != nil {
		if json.Unmarshal(data, new(float64)) != nil {
			return fmt.Errorf("%s is %.64s, want a string", strings.TrimPrefix(fmt.Sprintf("%T", v), "*"), data)
		}
		text = string(data)
	}
	return v.UnmarshalText([]byte(text))
}

// Object is like JSON, and also ignores an empty object, which files of earlier releases have in
// place of the value.
func Object(v encoding.TextUnmarshaler, data []byte) error {
	if strings.Join(strings.Fields(string(data)), "") == "{}" {
		return nil
	}
	return JSON(v, data)
}

// YAML implements UnmarshalYAML in the form that needs no import, which yaml.v2, yaml.v3 and
// goccy/go-yaml all call. It passes a scalar to v, and a mapping as JSON to object. Without it,
// these packages match a mapping against the exported fields, find none, and report success.
func YAML(v encoding.TextUnmarshaler, unmarshal func(any) error, object func([]byte) error) error {
	var mapping map[string]any
	if unmarshal(&mapping) != nil {
		var text string
		if err := unmarshal(&text); err != nil {
			return err
		}
		return v.UnmarshalText([]byte(text))
	}
	if len(mapping) == 0 {
		return nil
	}
	data, err := json.Marshal(mapping)
	if err != nil {
		return err
	}
	return object(data)
}
