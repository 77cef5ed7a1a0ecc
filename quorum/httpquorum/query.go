package httpquorum

import (
	"net/url"
	"slices"
	"strings"
)

var parameterNames = [...]string{"check", "key", "nonce", "owner"}

// maxPairs is the default bound of url.ParseQuery, which finds no parameters in a query with more pairs.
const maxPairs = 10_000

// parameters returns the first value of each parameter of a call, as url.ParseQuery would find it: that
// skips a pair with a semicolon or a bad escape. Its map would cost each call six allocations.
func parameters(query string) (check, key, nonce, owner string) {
	if strings.Count(query, "&") >= maxPairs {
		return "", "", "", ""
	}
	var values [len(parameterNames)]string
	var found [len(parameterNames)]bool
	for pair := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		name, _ = url.QueryUnescape(name) // empty after an error
		i := slices.Index(parameterNames[:], name)
		if i < 0 || found[i] || strings.Contains(value, ";") {
			continue
		}
		if value, err := url.QueryUnescape(value); err == nil {
			values[i] = value
			found[i] = true
		}
	}
	return values[0], values[1], values[2], values[3]
}
