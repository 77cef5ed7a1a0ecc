package httplimit_test

import (
	"bytes"
	"context"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The handler's changes to the request must be visible to the server and to outer middleware, so
// that the server removes uploaded files and outer middleware can read the matched pattern.
func TestRequestChangesReachCaller(t *testing.T) {
	limits := map[string]*httplimit.Middleware{
		"allowed": middleware(t, keyed(t, ratelimit.PerHour(10))),
		"rejected": middleware(t, keyed(t, ratelimit.PerHour(10)), httplimit.WithCost(func(*http.Request) int64 { return 11 }),
			httplimit.WithOnDeny(uploadHandler(t))),
	}
	for name, limit := range limits {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("TMPDIR", dir)
			t.Setenv("TMP", dir) // Windows
			var seen *http.Request
			outside := func(next http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					next.ServeHTTP(w, r)
					seen = r
					files, err := os.ReadDir(dir)
					assert.NoError(t, err)
					assert.Len(t, files, 1, "the temporary file should exist until the request finishes")
				})
			}
			server := httptest.NewTestServer(t, outside(limit.Handler(uploadHandler(t))))
			var body bytes.Buffer
			form := multipart.NewWriter(&body)
			part, err := form.CreateFormFile("file", "name")
			require.NoError(t, err)
			_, err = part.Write(make([]byte, 1000))
			require.NoError(t, err)
			require.NoError(t, form.WriteField("field", "value"))
			require.NoError(t, form.Close())
			resp, err := server.Client().Post("http://example.com/users/7/files/a/b", form.FormDataContentType(), &body)
			require.NoError(t, err)
			_, err = io.Copy(io.Discard, resp.Body)
			require.NoError(t, err)
			resp.Body.Close()
			server.Close() // waits for the handler
			files, err := os.ReadDir(dir)
			require.NoError(t, err)
			assert.Empty(t, files)
			assert.Equal(t, "POST /users/{id}/files/{path...}", seen.Pattern)
			assert.Equal(t, "7", seen.PathValue("id"))
			assert.Equal(t, "a/b", seen.PathValue("path"))
			assert.Equal(t, "value", seen.FormValue("field"))
			_, has := httplimit.FromContext(seen.Context())
			assert.False(t, has, "the outer context must be unchanged")
		})
	}
}

// Some handlers overwrite the whole request to propagate a context. That change must also reach the
// caller.
func TestReplacedRequestReachesCaller(t *testing.T) {
	type user struct{}
	replace := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		*r = *r.WithContext(context.WithValue(r.Context(), user{}, "alice"))
		r.SetPathValue("account", "7")
	})
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	middleware(t, keyed(t, ratelimit.PerHour(10))).Handler(replace).ServeHTTP(httptest.NewRecorder(), r)
	assert.Equal(t, "alice", r.Context().Value(user{}))
	assert.Equal(t, "7", r.PathValue("account"))
}

// uploadHandler returns a handler that parses a multipart form into temporary files.
func uploadHandler(t *testing.T) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /users/{id}/files/{path...}", func(w http.ResponseWriter, r *http.Request) {
		assert.NoError(t, r.ParseMultipartForm(0))
		_, has := httplimit.FromContext(r.Context())
		assert.True(t, has)
	})
	return mux
}

// The middleware must not change the path values that outer handlers see, whether they were set by
// the handler, an outer mux or an inner mux.
func TestPathValuesReachCaller(t *testing.T) {
	t.Run("found", comparePathValues)
	t.Run("shared", func(t *testing.T) { // the fallback for Go versions that store them elsewhere
		httplimit.SharePathValues(t)
		comparePathValues(t)
	})
}

func comparePathValues(t *testing.T) {
	set := func(names ...string) http.HandlerFunc {
		return func(_ http.ResponseWriter, r *http.Request) {
			for _, name := range names {
				r.SetPathValue(name, "set by the handler")
			}
		}
	}
	mux := func(pattern string, h http.Handler) http.Handler {
		m := http.NewServeMux()
		m.Handle(pattern, h)
		return m
	}
	moved := func(path string, next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.URL.Path = path
			next.ServeHTTP(w, r)
		})
	}
	for name, h := range map[string]http.Handler{
		"nobody":                      set(),
		"the handler":                 set("account", "id"),
		"the mux":                     mux("/users/{id}/{path...}", set()),
		"the mux and the handler":     mux("/users/{id}/{path...}", set("account", "id")),
		"a mux with the same pattern": moved("/users/8/c", mux("/users/{id}/{path...}", set("account"))),
		"a mux with another pattern":  moved("/c/8", mux("/c/{path}", set("id"))),
		"a mux without a match":       moved("/nowhere", mux("/c/{path}", set())),
		"a mux with swapped names":    moved("/a/b", mux("/{path}/{id}", set("path"))),
	} {
		for _, outside := range []func(http.Handler) http.Handler{
			func(h http.Handler) http.Handler { return h },
			func(h http.Handler) http.Handler { return mux("/users/{id}/{path...}", h) },
			func(h http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					r.SetPathValue("account", "set outside")
					h.ServeHTTP(w, r)
				})
			},
		} {
			values := func(h http.Handler) map[string]string {
				r := httptest.NewRequest(http.MethodGet, "/users/7/a/b", nil)
				outside(h).ServeHTTP(httptest.NewRecorder(), r)
				got := map[string]string{"pattern": r.Pattern}
				for _, name := range []string{"", "id", "path", "account"} {
					got[name] = r.PathValue(name)
				}
				return got
			}
			limit := middleware(t, keyed(t, ratelimit.PerHour(10)))
			assert.Equal(t, values(h), values(limit.Handler(h)), "%s", name)
			assert.Equal(t, values(h), values(limit.Handler(limit.Handler(h))), "%s, nested", name)
		}
	}
}

// StripPrefix copies the request, so an inner mux must not change the original's path values.
func TestPathValuesWithStripPrefix(t *testing.T) {
	limit := middleware(t, keyed(t, ratelimit.Unlimited))
	for _, pattern := range []string{"/users/{id}", "/users/{user}", "/users/42", "/other"} {
		inner := http.NewServeMux()
		inner.Handle(pattern, &recordingHandler{})
		stripped := http.StripPrefix("/orgs/acme", limit.Handler(inner))

		outer := http.NewServeMux()
		outer.Handle("/orgs/{id}/", stripped)
		r := httptest.NewRequest(http.MethodGet, "/orgs/acme/users/42", nil)
		outer.ServeHTTP(httptest.NewRecorder(), r)
		assert.Equal(t, "acme", r.PathValue("id"), "outer mux, inner pattern %s", pattern)

		r = httptest.NewRequest(http.MethodGet, "/orgs/acme/users/42", nil)
		r.SetPathValue("id", "acme")
		stripped.ServeHTTP(httptest.NewRecorder(), r)
		assert.Equal(t, "acme", r.PathValue("id"), "SetPathValue, inner pattern %s", pattern)
	}
}
