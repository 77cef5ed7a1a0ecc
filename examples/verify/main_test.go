package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/blob"
	"github.com/stretchr/testify/require"
)

func verify(t *testing.T, args ...string) string {
	t.Helper()
	var out strings.Builder
	require.NoError(t, run(args, nil, &out, io.Discard))
	return out.String()
}

func TestDemoIdentifiesBadPeer(t *testing.T) {
	require.Equal(t, `published 1048576 bytes as ac609221198d6b8e6b7572e05ba6931ef891fc6ee4e3bef7da5954d08301d56d
64 chunks of 16384 bytes, root 7eaffab0b6cffb86993e1f3618640d5577a35dc06f09cd1b7865a4270a21b5f9
mallory sent a corrupt chunk: blob: chunks 17 to 17 do not match the trusted root: merkle: proof does not verify
 56 chunks from alice
  8 chunks from mallory
 63 hashes for 64 chunks: known hashes are not resent
download complete and identical to the original
`, verify(t))
}

func TestFileArgument(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, []byte(strings.Repeat("line\n", 1000)), 0o600))
	out := verify(t, "-file", file, "-chunk", "1024", "-lie", "9")
	require.NotContains(t, out, "corrupt", "-lie is past the last chunk")
	require.Contains(t, out, "  3 chunks from alice\n  2 chunks from mallory\n")
	require.Contains(t, verify(t, "-file", file, "-lie", "0"), "   1 chunk from alice\n  0 chunks from mallory\n")
	require.Contains(t, verify(t, file), "published 5000 bytes")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.Contains(t, verify(t, "-file", file), "complete")
}

func TestErrors(t *testing.T) {
	runErr := func(args ...string) error { return run(args, nil, &strings.Builder{}, io.Discard) }
	require.ErrorContains(t, runErr("-chunk", "1000"), "chunk size is 1000")
	require.ErrorIs(t, runErr("-file", filepath.Join(t.TempDir(), "none")), os.ErrNotExist)
	require.ErrorContains(t, runErr("a", "b"), "want one file")
	require.Error(t, runErr("-no-such-flag"))

	b, err := blob.New()
	require.NoError(t, err)
	data := make([]byte, 100)
	_, err = b.Write(data)
	require.NoError(t, err)
	badPeer := &peer{name: "mallory", data: data, b: b}
	_, err = download(&strings.Builder{}, b.Sum().ID(), []*peer{badPeer})
	require.EqualError(t, err, "chunk 0: no peers left")
	_, err = download(&strings.Builder{}, merkle.Hash{1}, []*peer{badPeer})
	require.ErrorContains(t, err, "descriptor has ID")
}

func TestDemoNotice(t *testing.T) {
	var out, stderr strings.Builder
	require.NoError(t, run(nil, nil, &out, &stderr)) // reading the nil stdin would panic
	require.Regexp(t, `^verify: using demo data .*pass a file.*\n$`, stderr.String())
	require.NotContains(t, out.String(), "demo data")

	stderr.Reset()
	require.NoError(t, run([]string{"main.go"}, nil, &out, &stderr))
	require.Empty(t, stderr.String())
}

func TestFlagAfterArgument(t *testing.T) {
	require.ErrorContains(t, run([]string{"data.bin", "-chunk=1024"}, nil, io.Discard, io.Discard), "flags come first")
}
