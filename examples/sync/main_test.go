package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// tempDirWith creates a temporary directory containing the given files.
func tempDirWith(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		file := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
		require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
	}
	return dir
}

func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			data, err := os.ReadFile(path)
			require.NoError(t, err)
			name, err := filepath.Rel(dir, path)
			require.NoError(t, err)
			files[filepath.ToSlash(name)] = string(data)
		}
		return err
	}))
	return files
}

func TestDemo(t *testing.T) {
	var out strings.Builder
	require.NoError(t, run(nil, nil, &out, io.Discard))
	require.Equal(t, `1000 files here: 2 messages (440 bytes total) found 5 differences
  copied    007.txt, 7 bytes
  copied    042.txt, 11 bytes
  copied    500.txt, 8 bytes
  copied    new.txt, 3 bytes
  only here mine.txt
1002 files here: 2 messages (440 bytes total) found 1 difference
  only here mine.txt
`, out.String())
}

func TestSyncCopiesDifferences(t *testing.T) {
	from := map[string]string{"a": "1", "deep/er/b": "2", "deep/c": "", "same": "s"}
	to := map[string]string{"a": "0", "same": "s", "own": "o", "deep/c": "x"}
	source, target := tempDirWith(t, from), tempDirWith(t, to)
	var out strings.Builder
	require.NoError(t, run([]string{source, target}, nil, &out, io.Discard))
	require.Contains(t, out.String(), "found 4 differences\n  copied    a, 1 byte\n  copied    deep/c, 0 bytes\n  copied    deep/er/b, 1 byte\n  only here own\n")
	from["own"] = "o"
	require.Equal(t, from, contents(t, target))
	delete(from, "own")
	require.Equal(t, from, contents(t, source))

	// Copy the same files to an empty directory with -from. The second copy changes nothing.
	l, err := net.Listen("tcp", "localhost:0")
	require.NoError(t, err)
	go listen(l, source)
	target = tempDirWith(t, nil)
	for range 2 {
		require.NoError(t, run([]string{"-from", l.Addr().String(), target}, nil, &out, io.Discard))
		require.Equal(t, from, contents(t, target))
	}
	require.NoError(t, l.Close())
	require.Error(t, run([]string{"-from", l.Addr().String(), target}, nil, &out, io.Discard))
}

// A pipe has no buffer, so a local sync would deadlock if both sides wrote at the same time.
func TestLocalSyncWithManyDifferences(t *testing.T) {
	from := map[string]string{"large": strings.Repeat("x", 1<<20)}
	to := map[string]string{}
	for i := range 300 {
		from[fmt.Sprint(i)] = "new"
		to[fmt.Sprint(i/2)] = "old"
	}
	target := tempDirWith(t, to)
	require.NoError(t, run([]string{tempDirWith(t, from), target}, nil, io.Discard, io.Discard))
	require.Equal(t, from, contents(t, target))
}

func TestErrors(t *testing.T) {
	runErr := func(args ...string) error { return run(args, nil, &strings.Builder{}, io.Discard) }
	require.EqualError(t, runErr("a"), "got 1 argument, want FROM and TO, or one of them with -serve or -from")
	require.EqualError(t, runErr("-from", "x", "-serve", "y", "z"), "got 1 argument, want FROM and TO, or one of them with -serve or -from")
	require.ErrorIs(t, runErr(t.TempDir(), "/no/such/folder"), os.ErrNotExist)
	require.Error(t, runErr("-serve", "no address", t.TempDir()))
	require.ErrorIs(t, runErr("/no/such/folder", t.TempDir()), os.ErrNotExist)
}

func TestDemoNotice(t *testing.T) {
	var out, stderr strings.Builder
	require.NoError(t, run(nil, nil, &out, &stderr)) // reading the nil stdin would panic
	require.Regexp(t, `^sync: using demo data .*FROM and TO.*\n$`, stderr.String())
	require.NotContains(t, out.String(), "demo data")

	stderr.Reset()
	require.NoError(t, run([]string{t.TempDir(), t.TempDir()}, nil, &out, &stderr))
	require.Empty(t, stderr.String())
}

func TestFlagAfterArgument(t *testing.T) {
	require.ErrorContains(t, run([]string{"from", "to", "-from", "x"}, nil, io.Discard, io.Discard), "flags come first")
}

// A missing TO is created with the permissions of FROM, but only if FROM can be read.
func TestMissingTarget(t *testing.T) {
	for _, files := range []map[string]string{{}, {"a": "1", "deep/b": "2"}} {
		source := tempDirWith(t, files)
		require.NoError(t, os.Chmod(source, 0o700))
		target := filepath.Join(t.TempDir(), "new")
		require.ErrorIs(t, run([]string{filepath.Join(source, "typo"), target}, nil, io.Discard, io.Discard), os.ErrNotExist)
		require.NoDirExists(t, target)

		require.NoError(t, run([]string{source, target}, nil, io.Discard, io.Discard))
		require.Equal(t, files, contents(t, target))
		want, err := os.Stat(source)
		require.NoError(t, err)
		got, err := os.Stat(target)
		require.NoError(t, err)
		require.Equal(t, want.Mode().Perm(), got.Mode().Perm())
	}
}

func TestServeWithoutDirectory(t *testing.T) {
	dir := tempDirWith(t, map[string]string{"file": ""})
	for _, name := range []string{"missing", "file"} {
		source := filepath.Join(dir, name)
		err := run([]string{"-serve", "no address", source}, nil, io.Discard, io.Discard)
		require.ErrorContains(t, err, fmt.Sprintf("FROM is %q", source))
	}
}

func TestServePrintsAddress(t *testing.T) {
	files := map[string]string{"a": "1"}
	source := tempDirWith(t, files)
	printed, stderr := io.Pipe()
	go func() { // serves until the test binary exits
		stderr.CloseWithError(run([]string{"-serve", "127.0.0.1:0", source}, nil, io.Discard, stderr))
	}()
	line, err := bufio.NewReader(printed).ReadString('\n')
	require.NoError(t, err)
	words := strings.Fields(line)
	target := filepath.Join(t.TempDir(), "new")
	require.NoError(t, run([]string{"-from", words[len(words)-1], target}, nil, io.Discard, io.Discard))
	require.Equal(t, files, contents(t, target))
}

// cutConn closes its connection after the write that contains last.
type cutConn struct {
	net.Conn
	last string
}

func (c cutConn) Write(p []byte) (int, error) {
	if strings.Contains(string(p), c.last) {
		defer c.Close()
	}
	return c.Conn.Write(p)
}

// A file must not be written without its permissions, which follow the contents.
func TestDisconnectAfterContents(t *testing.T) {
	source := tempDirWith(t, map[string]string{"key": "private contents"})
	target := t.TempDir()
	client, server := net.Pipe()
	served := make(chan error)
	go func() { served <- serve(cutConn{server, "private contents"}, source) }()
	err := pull(func() (net.Conn, error) { return client, nil }, target, io.Discard)
	require.ErrorIs(t, <-served, io.ErrClosedPipe)
	require.ErrorContains(t, err, "receiving file permissions")
	require.Empty(t, contents(t, target))
}
