package httplimit_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
)

func TestRulesForFoldedPaths(t *testing.T) {
	var matched []string
	var rules []httplimit.Rule
	for _, pattern := range []string{"/", "GET /login", "/users/", "/users/{id}", "/getUser/{ID}", "/files/", "/%C3%89t%C3%A9", "/a", "/a/{$}", "/b", "/B"} {
		rules = append(rules, httplimit.Rule{Pattern: pattern, Limiter: keyed(t, ratelimit.Unlimited), Key: func(*http.Request) (string, error) {
			matched = append(matched, pattern)
			return "", nil
		}})
	}
	h := newRules(t, rules...).Handler(new(recordingHandler))
	for path, want := range map[string][]string{
		"/":              {"/"},
		"/login":         {"GET /login"},
		"/LOGIN":         {"GET /login", "/"},
		"/login/":        {"GET /login", "/"},
		"/%4Cogin//":     {"GET /login", "/"},
		"/x/../Login":    {"GET /login", "/"},
		"/login/x":       {"/"},
		"/users/Ann":     {"/users/{id}"},
		"/users/7/":      {"/users/{id}", "/users/"},
		"/getUser/7":     {"/getUser/{ID}"},
		"/getuser/7":     {"/getUser/{ID}", "/"},
		"/files/":        {"/files/"},
		"/FILES/a/":      {"/files/", "/"},
		"/%C3%89t%C3%A9": {"/%C3%89t%C3%A9"},
		"/%C3%A9t%C3%A9": {"/%C3%89t%C3%A9", "/"},
		"/a/":            {"/a/{$}"},
		"/b":             {"/b"},
		"/B":             {"/B"},
	} {
		matched = nil
		get(h, path)
		assert.ElementsMatch(t, want, matched, path)
	}
}

// Neither uppercase letters in an ID nor a trailing slash that cannot change the match may cause a second lookup.
func TestUnfoldedPathAllocations(t *testing.T) {
	var rules []httplimit.Rule
	for _, pattern := range []string{"/users/{id}", "/docs/", "/docs/search"} {
		rules = append(rules, httplimit.Rule{Pattern: pattern, Limiter: keyed(t, ratelimit.Unlimited)})
	}
	h := newRules(t, rules...).Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	allocations := func(path string) float64 {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)
		return testing.AllocsPerRun(100, func() { h.ServeHTTP(w, r) })
	}
	assert.LessOrEqual(t, allocations("/users/Ann"), allocations("/users/ann")+1)
	assert.LessOrEqual(t, allocations("/docs/intro/"), allocations("/docs/intro")+1)
}
