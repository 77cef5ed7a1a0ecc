package repocheck

import (
	"fmt"
	"io/fs"
	"maps"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestMixedHashesInDocs verifies the test vectors that docs/formats.md provides for implementations
// in other languages.
func TestMixedHashesInDocs(t *testing.T) {
	page, err := fs.ReadFile(tree, "docs/formats.md")
	require.NoError(t, err)
	salts := map[string]uint64{
		"ring": hash64.SaltRing, "bloom": hash64.SaltBloom, "cms": hash64.SaltCMS, "hll": hash64.SaltHLL, "ratelimit": hash64.SaltLimit,
	}
	rows := regexp.MustCompile("(?m)^\\| (\\w+) \\| `0x([0-9a-f]{16})` \\| `([0-9a-f]{16})` \\| `([0-9a-f]{16})` \\|$").FindAllStringSubmatch(string(page), -1)
	require.Len(t, rows, len(salts))
	for _, row := range rows {
		salt, err := strconv.ParseUint(row[2], 16, 64)
		require.NoError(t, err)
		require.Equal(t, salts[row[1]], salt, row[1])
		require.Equal(t, row[3], fmt.Sprintf("%016x", hash64.Mix(distkit.HashString("asdf"), salt)))
		require.Equal(t, row[4], fmt.Sprintf("%016x", hash64.Mix(42, salt)))
	}
}

// envelope formats an encoding's header the same way as the Python reader in docs/formats.md.
func envelope(t *testing.T, encoded []byte) string {
	h, payload, err := codec.Parse(encoded, codec.Format{Kind: codec.Kind(encoded[2]), Version: encoded[3], Flags: 255})
	require.NoError(t, err)
	params := make([]string, len(h.Params))
	for i, p := range h.Params {
		params[i] = strconv.FormatUint(p, 10)
	}
	return fmt.Sprintf("kind %d version %d flags %d params [%s] payload %d", h.Kind, h.Version, h.Must, strings.Join(params, ", "), len(payload))
}

// goldenEncodings returns the golden files that use the common envelope, keyed by path.
func goldenEncodings(t *testing.T) map[string]string {
	encodings := files(t, func(path string) bool { return strings.Contains(path, "/testdata/v") })
	maps.DeleteFunc(encodings, func(_, data string) bool {
		// Gossip messages and hint files share the magic number, but have different formats.
		return !strings.HasPrefix(data, "\xd1\x6b") || data[2] == 'g' || data[2] == 'h'
	})
	return encodings
}

func TestKindsHaveGoldenFilesAndDocs(t *testing.T) {
	kinds := map[byte]bool{}
	for _, encoded := range goldenEncodings(t) {
		kinds[encoded[2]] = true
	}
	page := pages(t)["docs/formats.md"]
	for kind := range 256 {
		if name := codec.Kind(kind).String(); !strings.HasPrefix(name, "kind ") {
			assert.True(t, kinds[byte(kind)], "no golden file for %s", name)
			assert.Contains(t, page, fmt.Sprintf("| %d | %s |", kind, name))
		}
	}
}

// The Python reader in docs/formats.md must parse every golden encoding.
func TestFormatsReader(t *testing.T) {
	m := regexp.MustCompile("(?s)```python\n(.*?)```").FindStringSubmatch(pages(t)["docs/formats.md"])
	require.NotNil(t, m, "docs/formats.md has no Python reader")
	python := exectest.LookPath(t, "python3")
	args, want := []string{"-c", m[1]}, []string(nil)
	for path, encoded := range goldenEncodings(t) {
		args, want = append(args, root+"/"+path), append(want, envelope(t, []byte(encoded)))
	}
	out := repo.Output(t, exec.Command(python, args...))
	assert.Equal(t, want, strings.Split(strings.ReplaceAll(out, "\r", ""), "\n"))
}

// The example in docs/formats.md must match the output of package codec's Example.
func TestFormatsExample(t *testing.T) {
	example, err := fs.ReadFile(tree, "internal/codec/example_test.go")
	require.NoError(t, err)
	_, output, ok := strings.Cut(normalizeCode(string(example)), "// Output:\n")
	require.True(t, ok)
	output = strings.TrimSuffix(strings.ReplaceAll(output, "// ", ""), "}\n")
	assert.Contains(t, normalizeCode(pages(t)["docs/formats.md"]), output)
}
