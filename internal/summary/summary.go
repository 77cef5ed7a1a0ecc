// Package summary formats one-line descriptions of large values for fmt and log/slog, which would
// otherwise print their entire contents.
package summary

import (
	"fmt"
	"log/slog"
	"strings"
)

// Nil is what log/slog writes for a nil pointer.
var Nil = slog.StringValue("<nil>")

// String returns the type and the attributes of a value: hll.Sketch(estimate=12 bytes=64).
func String(typ string, attributes slog.Value) string {
	var b strings.Builder
	b.WriteString(typ)
	separator := "("
	for _, a := range attributes.Group() {
		fmt.Fprintf(&b, "%s%s=%v", separator, a.Key, a.Value)
		separator = " "
	}
	if separator == "(" {
		return typ + "(zero value)"
	}
	b.WriteByte(')')
	return b.String()
}

// Error returns an attribute with a relative error, in percent with three digits.
func Error(key string, relative float64) slog.Attr {
	return slog.String(key, fmt.Sprintf("%.3g %%", 100*relative))
}
