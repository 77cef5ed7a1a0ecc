package repocheck

import (
	"fmt"
	"io/fs"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A released nested module must fail to compile with this root module, and its first error must
// say why. See package internal/release.
func TestNestedModulesNameTheRelease(t *testing.T) {
	want := fmt.Sprintf("const _ = release.UpgradeAllDistkitModulesTogether%d\n", len(repo.Releases(t))+1)
	for _, dir := range repo.Modules(t)[1:] {
		sources, err := fs.Glob(tree, dir+"/*.go")
		require.NoError(t, err)
		require.NotEmpty(t, sources)
		code, err := fs.ReadFile(tree, sources[0])
		require.NoError(t, err)
		assert.Contains(t, string(code), want, sources[0])
	}
}
