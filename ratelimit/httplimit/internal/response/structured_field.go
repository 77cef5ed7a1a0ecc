package response

import (
	"strconv"
	"strings"
)

// listItem is a member of a structured field list (RFC 9651). name is its string or token, and
// params holds the parameters with one-letter names and non-negative integer values. Quotas reads no
// others.
type listItem struct {
	name   string
	params map[string]int64
}

// paramOr returns the value of the parameter name, falling back to the parameter other.
func (i listItem) paramOr(name, other string) (int64, bool) {
	if v, ok := i.params[name]; ok {
		return v, true
	}
	v, ok := i.params[other]
	return v, ok
}

// Limits from RFC 9651.
const (
	maxItems    = 1024                // list members that a parser must support
	maxFieldInt = 999_999_999_999_999 // the largest integer
)

// parseItems parses a structured field list. It returns nil if the list is malformed or has more
// than maxItems members.
func parseItems(s string) (items []listItem) {
	for {
		name, rest, ok := bareItem(strings.Trim(s, " \t"))
		if !ok || len(items) == maxItems {
			return nil
		}
		item := listItem{name: name, params: map[string]int64{}}
		for strings.HasPrefix(rest, ";") {
			n := 0
			rest = strings.TrimLeft(rest[1:], " ")
			for n < len(rest) && strings.IndexByte("=;, \t", rest[n]) < 0 {
				n++
			}
			key := rest[:n]
			rest = rest[n:]
			value := "1" // a parameter without a value is true
			if strings.HasPrefix(rest, "=") {
				value, rest, ok = bareItem(rest[1:])
				if !ok {
					return nil
				}
			}
			if len(key) != 1 {
				continue
			}
			if v, err := strconv.ParseInt(value, 10, 64); err == nil && v >= 0 && v <= maxFieldInt {
				item.params[key] = v
			}
		}
		items = append(items, item)
		rest = strings.TrimLeft(rest, " \t")
		if rest == "" {
			return items
		}
		if rest[0] != ',' {
			return nil
		}
		s = rest[1:]
	}
}

// bareItem parses the item at the start of s. It unquotes a string, and returns any other type of
// item as raw text.
func bareItem(s string) (value, rest string, ok bool) {
	if !strings.HasPrefix(s, `"`) {
		n := 0
		for n < len(s) && strings.IndexByte("\";, \t", s[n]) < 0 {
			n++
		}
		return s[:n], s[n:], n > 0
	}
	var b strings.Builder
	for i := 1; i < len(s); i++ {
		switch c := s[i]; {
		case c == '"':
			return b.String(), s[i+1:], true
		case c == '\\' && i+1 < len(s):
			i++
			b.WriteByte(s[i])
		default:
			b.WriteByte(c)
		}
	}
	return "", s, false
}
