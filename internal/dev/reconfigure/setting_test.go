package reconfigure

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// A setting is an option or parameter that a deploy can edit.
type setting struct {
	name     string
	values   []any               // the first is the default, and nil means that the setting is omitted
	toOption func(value any) any // nil for a parameter
}

// parameter returns a setting whose value the model passes to a constructor itself.
func parameter(name string, values ...any) setting {
	return setting{name: name, values: values}
}

// option returns a setting for an option that is omitted by default, or else gets one of values.
func option[T, O any](name string, with func(T) O, values ...T) setting {
	s := setting{
		name:     name,
		values:   []any{nil},
		toOption: func(value any) any { return with(value.(T)) },
	}
	for _, v := range values {
		s.values = append(s.values, v)
	}
	return s
}

// toggle is like option, for an option whose arguments do not vary.
func toggle[O any](name string, opt O) setting {
	return option(name, func(bool) O { return opt }, true)
}

// A config is one deploy's value for each setting, by name.
type config map[string]any

// value returns a setting's value, or nil if it is omitted. It panics on an unknown name, because a
// model that took a misspelled setting for an omitted one would check the wrong thing.
func (c config) value(name string) any {
	v, ok := c[name]
	if !ok {
		panic(fmt.Sprintf("setting is %q, want one of %q", name, slices.Sorted(maps.Keys(c))))
	}
	return v
}

func (c config) has(name string) bool               { return c.value(name) != nil }
func (c config) duration(name string) time.Duration { return valueOrZero[time.Duration](c, name) }
func (c config) number(name string) int             { return valueOrZero[int](c, name) }

// valueOrZero returns a setting's value, or zero if it is omitted. It panics if the value is not a T.
func valueOrZero[T any](c config, name string) (v T) {
	if c.has(name) {
		v = c.value(name).(T)
	}
	return v
}

func TestMisspelledSetting(t *testing.T) {
	c := config{"WithTTL": nil, "capacity": 4}
	assert.False(t, c.has("WithTTL"))
	assert.Zero(t, c.duration("WithTTL"))
	assert.Equal(t, 4, c.number("capacity"))

	const want = `setting is "WithTtl", want one of ["WithTTL" "capacity"]`
	assert.PanicsWithValue(t, want, func() { c.has("WithTtl") })
	assert.PanicsWithValue(t, want, func() { c.duration("WithTtl") })
	assert.PanicsWithValue(t, want, func() { c.number("WithTtl") })
	assert.PanicsWithValue(t, want, func() { history{c}.distinct("WithTtl") })
	assert.PanicsWithValue(t, want, func() { history{c}.longest("WithTtl") })
	assert.Panics(t, func() { c.duration("capacity") }, "the wrong type")
}

// options returns the options that c selects from settings.
func options[O any](settings []setting, c config) (opts []O) {
	for _, s := range settings {
		if s.toOption != nil && c.has(s.name) {
			opts = append(opts, s.toOption(c[s.name]).(O))
		}
	}
	return opts
}
