package upgrade

import (
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var add = flag.Bool("add", false, "generate missing testdata files by running the latest release")

// releaseDir returns the testdata directory for the files that a release added or changed.
func releaseDir(index int) string {
	if index == 0 {
		return "../testdata/release"
	}
	return fmt.Sprint("../testdata/release-", index+1)
}

// readFiles returns the contents of all files under dir, keyed by relative path. A missing
// directory is treated as empty.
func readFiles(t *testing.T, dir string) map[string]string {
	all := map[string]string{}
	if !exists(dir) {
		return all
	}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		all[name] = string(data)
		return err
	}))
	return all
}

// filesUpTo returns the complete set of files for a release, by overlaying its directory on those
// of earlier releases.
func filesUpTo(t *testing.T, index int) map[string]string {
	all := map[string]string{}
	for i := range index + 1 {
		maps.Copy(all, readFiles(t, releaseDir(i)))
	}
	return all
}

func writeFile(t *testing.T, dir, name, data string) {
	file := filepath.Join(dir, name)
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
	require.NoError(t, os.WriteFile(file, []byte(data), 0o644))
}

// runTest runs the named test in a test binary. It checks the output for a pass, because the binary
// also exits successfully if no test matches.
func runTest(t *testing.T, program, name, arg string) {
	t.Helper()
	out := repo.Output(t, exec.Command(program, "-test.v", "-test.run=^"+name+"$", arg))
	require.Contains(t, out, "--- PASS: "+name+" (")
}

// generateFiles runs TestWrite in a compat test binary and returns the files that it writes.
func generateFiles(t *testing.T, program string) map[string]string {
	dir := t.TempDir()
	runTest(t, program, "TestWrite", "-compat.write="+dir)
	return readFiles(t, dir)
}

// unreleased is the set of encoding kinds added since the last release.
var unreleased = map[codec.Kind]bool{}

// Every released encoding kind must appear in testdata, either as a file or inside a tar archive.
func TestTestdataCoversAllKinds(t *testing.T) {
	const block = 512 // alignment of files in a tar archive
	stored := map[codec.Kind]bool{}
	for _, data := range filesUpTo(t, len(repo.Releases(t))-1) {
		for at := 0; at+2 < len(data); at += block {
			if strings.HasPrefix(data[at:], "\xd1\x6b") {
				stored[codec.Kind(data[at+2])] = true
			}
		}
	}
	kinds := 0
	for b := range 256 {
		k := codec.Kind(b)
		if strings.HasPrefix(k.String(), "kind ") { // unassigned kind
			continue
		}
		kinds++
		assert.NotEqual(t, unreleased[k], stored[k], "kind %v must either have a subject in package compat or be listed in unreleased", k)
	}
	assert.GreaterOrEqual(t, kinds, 22)
}

// The encodings and query results in testdata must match what the latest release writes, byte for byte.
func TestReleaseWroteTestdata(t *testing.T) {
	latest := len(repo.Releases(t)) - 1
	earlier, own := filesUpTo(t, latest-1), readFiles(t, releaseDir(latest))
	for name, data := range generateFiles(t, buildCompat(t).old) {
		have, ok := own[name]
		switch {
		case ok:
			assert.Equal(t, data, have, name)
			delete(own, name)
		case earlier[name] == data:
		case *add:
			writeFile(t, releaseDir(latest), name, data)
			t.Log("added", name)
		default:
			t.Errorf("%s is missing %s; run with -add to generate it", releaseDir(latest), name)
		}
	}
	for name := range own {
		t.Errorf("%s does not match any subject in package compat", name)
	}
}

// newFormats lists the subjects whose current encoding the latest release cannot decode, because it has a
// new format version. Each maps to a phrase from its upgrade step in CHANGELOG.md. Empty it after a release.
var newFormats = map[string]string{}

// Servers exchange encodings during a rolling upgrade, so the latest release must decode the current
// code's encodings, except those in newFormats. It must return its own recorded query results, or the
// current code's results if the encoding has changed.
func TestReleaseDecodesCurrentEncodings(t *testing.T) {
	p, dir := buildCompat(t), t.TempDir()
	old, current := filesUpTo(t, len(repo.Releases(t))-1), generateFiles(t, p.new)
	for name, data := range old {
		if subject := strings.TrimSuffix(name, path.Ext(name)); current[subject+".bin"] != old[subject+".bin"] {
			data = current[name]
		}
		writeFile(t, filepath.Join(dir, "release"), name, data)
	}

	changelog, err := os.ReadFile(filepath.Join(repo.Root(t), "CHANGELOG.md"))
	require.NoError(t, err)
	for subject, step := range newFormats {
		assert.True(t, step != "" && strings.Contains(string(changelog), step), "CHANGELOG.md lacks %q, the upgrade step for %s", step, subject)

		only := "-test.run=^TestOpen$/^" + strings.ReplaceAll(regexp.QuoteMeta(subject), "/", "$/^") + "$"
		assert.Error(t, exec.Command(p.old, only, "-compat.data="+dir).Run(), "the release decodes %s; remove it from newFormats", subject)
		for _, name := range []string{subject + ".bin", subject + ".txt"} {
			writeFile(t, filepath.Join(dir, "release"), name, old[name])
		}
	}
	runTest(t, p.old, "TestOpen", "-compat.data="+dir)
}
