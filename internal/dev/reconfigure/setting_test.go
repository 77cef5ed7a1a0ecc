package reconfigure

import "time"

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

func (c config) has(name string) bool { return c[name] != nil }

// duration returns a setting's value, or 0 if it is omitted.
func (c config) duration(name string) time.Duration {
	d, _ := c[name].(time.Duration)
	return d
}

// number returns a setting's value, or 0 if it is omitted.
func (c config) number(name string) int {
	n, _ := c[name].(int)
	return n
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
