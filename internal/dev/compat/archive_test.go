package compat

import (
	"archive/tar"
	"bytes"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// files is an in-memory stand-in for a directory or key-value store.
type files map[string][]byte

func (f files) read(name string) ([]byte, error) {
	if data, ok := f[name]; ok {
		return data, nil
	}
	return nil, fs.ErrNotExist
}

// write stores a file, or deletes it if data is nil.
func (f files) write(name string, data []byte) error {
	f[name] = bytes.Clone(data)
	if data == nil {
		delete(f, name)
	}
	return nil
}

// encoded returns the files as a tar archive.
func (f files) encoded(t *testing.T) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(f)) {
		require.NoError(t, w.WriteHeader(&tar.Header{Name: name, Size: int64(len(f[name])), Mode: 0o600}))
		must(w.Write(f[name]))
	}
	require.NoError(t, w.Close())
	return b.Bytes()
}

func untar(t *testing.T, encoded []byte) files {
	f := files{}
	r := tar.NewReader(bytes.NewReader(encoded))
	for {
		h, err := r.Next()
		if err == io.EOF {
			return f
		}
		require.NoError(t, err)
		f[h.Name] = must(io.ReadAll(r))
	}
}

// pack returns a tar archive of the files in dir, which must have no subdirectories.
func pack(t *testing.T, dir string) []byte {
	f := files{}
	for _, entry := range must(os.ReadDir(dir)) {
		f[entry.Name()] = must(os.ReadFile(filepath.Join(dir, entry.Name())))
	}
	delete(f, "lock") // a hint log's lock file holds no data
	return f.encoded(t)
}

// unpack extracts a tar archive into a temporary directory and returns its path.
func unpack(t *testing.T, encoded []byte) string {
	dir := t.TempDir()
	for name, data := range untar(t, encoded) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, filepath.Base(name)), data, 0o600))
	}
	return dir
}
