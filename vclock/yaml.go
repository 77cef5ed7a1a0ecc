package vclock

import "github.com/distkit/distkit/internal/setting"

// UnmarshalYAML decodes a mapping of counters, such as {a: 2, b: 3}, or a [Clock.MarshalText]
// token. It returns the same errors as [Clock.UnmarshalJSON].
func (c *Clock) UnmarshalYAML(unmarshal func(any) error) error {
	return setting.YAML(c, unmarshal, c.UnmarshalJSON)
}

// MarshalText returns the result of [Siblings.MarshalJSON], which YAML and TOML store as a string.
func (s Siblings[T]) MarshalText() ([]byte, error) { return s.MarshalJSON() }

// UnmarshalText is equivalent to [Siblings.UnmarshalJSON].
func (s *Siblings[T]) UnmarshalText(text []byte) error { return s.UnmarshalJSON(text) }

// UnmarshalYAML decodes the output of [Siblings.MarshalText] or an equivalent YAML mapping.
func (s *Siblings[T]) UnmarshalYAML(unmarshal func(any) error) error {
	return setting.YAML(s, unmarshal, s.UnmarshalJSON)
}
