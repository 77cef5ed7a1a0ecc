package repocheck

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/require"
)

const root = "../../.."

// tree is the repository's file system. The tests avoid changing to the root directory, because the
// go command would lose track of the files that they read and return stale cached results.
var tree = os.DirFS(root)

func TestMain(m *testing.M) {
	if !repo.IsClone(root) {
		fmt.Println("skipped: these tests require a clone of the repository")
		return
	}
	m.Run()
}

// files returns the contents of the files whose paths satisfy match, skipping hidden directories.
func files(t *testing.T, match func(path string) bool) map[string]string {
	t.Helper()
	found := map[string]string{}
	require.NoError(t, fs.WalkDir(tree, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && strings.HasPrefix(d.Name(), "."):
			return fs.SkipDir
		case d.IsDir() || !match(path):
			return nil
		}
		data, err := fs.ReadFile(tree, path)
		found[path] = string(data)
		return err
	}))
	require.NotEmpty(t, found)
	return found
}

// pages returns the text of each documentation page, keyed by path.
func pages(t *testing.T) map[string]string {
	return files(t, func(path string) bool {
		return strings.HasSuffix(path, ".md") && !strings.Contains(path, "testdata/")
	})
}

// publicDirs caches the result of publicPackages, which runs the go command.
var publicDirs []string

// publicPackages returns the directories of the importable packages in all published modules,
// excluding the root package.
func publicPackages(t *testing.T) []string {
	if publicDirs != nil {
		return slices.Clone(publicDirs)
	}
	args := []string{"list", "-find"}
	for _, dir := range repo.Modules(t) {
		args = append(args, "./"+dir+"/...")
	}
	var dirs []string
	for pkg := range strings.FieldsSeq(repo.Go(t, root, args...)) {
		dir, nested := strings.CutPrefix(pkg, repo.Library+"/")
		if nested && !strings.Contains(dir, "internal/") && !within(dir, "examples") {
			dirs = append(dirs, dir)
		}
	}
	require.Contains(t, dirs, "ratelimit/redislimit")
	publicDirs = slices.Clone(dirs)
	return dirs
}

// within reports whether path is dir or is inside it.
func within(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }
