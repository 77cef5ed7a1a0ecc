package compat

import (
	"cmp"
	"errors"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	writeTo = flag.String("compat.write", "", "write all encodings and query results to `dir`")
	data    = flag.String("compat.data", "testdata", "read encodings from `dir`")
)

// TestWrite generates the files in testdata when it is built against a release. Package upgrade
// runs it by name.
func TestWrite(t *testing.T) {
	if *writeTo == "" {
		t.Skip("-compat.write is not set")
	}
	for _, s := range subjects() {
		t.Run(s.name, func(t *testing.T) {
			encoded, text := generate(t, s)
			path := filepath.Join(*writeTo, filepath.FromSlash(s.name))
			require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
			require.NoError(t, os.WriteFile(path+".bin", encoded, 0o644))
			require.NoError(t, os.WriteFile(path+".txt", []byte(text), 0o644))
		})
	}
}

// generate returns this build's encoding of s, and the results of decoding and querying it.
func generate(t *testing.T, s subject) (encoded []byte, text string) {
	synctest.Test(t, func(t *testing.T) { encoded = s.write(t) })
	return encoded, runQueries(t, s, encoded)
}

func runQueries(t *testing.T, s subject, encoded []byte) string {
	var out queryResults
	synctest.Test(t, func(t *testing.T) { s.query(t, encoded, &out) })
	return out.String()
}

// version is one encoding of a subject, with the query results that the current code must return
// for it.
type version struct{ encoded, results string }

// versions returns every encoding of a subject, oldest first. If a directory contains new results
// but no new encoding, they replace the results for the most recent encoding.
func versions(t *testing.T, s subject) (all []version) {
	dirs := must(os.ReadDir(*data))
	slices.SortStableFunc(dirs, func(a, b fs.DirEntry) int { // release, release-2, ..., release-20, ..., unreleased
		return cmp.Or(cmp.Compare(a.Name()[0], b.Name()[0]), cmp.Compare(len(a.Name()), len(b.Name())))
	})
	for _, dir := range dirs {
		if !dir.IsDir() {
			continue
		}
		changed := func(suffix string, content *string) bool {
			path := filepath.Join(*data, dir.Name(), filepath.FromSlash(s.name+suffix))
			b, err := os.ReadFile(path)
			if errors.Is(err, fs.ErrNotExist) {
				return false
			}
			require.NoError(t, err)
			require.False(t, all != nil && *content == string(b), "%s is identical to the previous version; delete it", path)
			*content = string(b)
			return true
		}
		var v version
		if all != nil {
			v = all[len(all)-1]
		}
		newResults := changed(".txt", &v.results)
		if changed(".bin", &v.encoded) {
			all = append(all, v)
		} else if newResults {
			all[len(all)-1] = v
		}
	}
	require.NotEmpty(t, all, "no testdata for this subject; see the package comment to generate it")
	return all
}

// TestOpen checks that every released encoding still decodes and returns the same query results.
// Package upgrade runs it by name.
func TestOpen(t *testing.T) {
	for _, s := range subjects() {
		t.Run(s.name, func(t *testing.T) {
			for i, v := range versions(t, s) {
				assert.Equal(t, v.results, runQueries(t, s, []byte(v.encoded)), "encoding %d", i+1)
			}
		})
	}
}

// The current code must write exactly the same bytes as the last release, so that no format changes
// by accident.
func TestEncodingsUnchanged(t *testing.T) {
	for _, s := range subjects() {
		if s.unstableBytes {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			encoded, _ := generate(t, s)
			all := versions(t, s)
			assert.Equal(t, []byte(all[len(all)-1].encoded), encoded)
		})
	}
}
