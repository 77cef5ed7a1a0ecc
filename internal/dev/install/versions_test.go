package install

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The command in CHANGELOG.md must upgrade every distkit module that a program uses, without
// adding any others.
func TestUpgradeCommand(t *testing.T) {
	release := repo.LatestRelease(t)[:12]
	u := newUser(t)
	used := []string{library, library + "/lru/redislru", library + "/ratelimit/redislimit"}
	for _, module := range used {
		u.run("get", module+"@"+release)
	}
	u.write("main.go", "package main\n\nimport (\n_ \""+strings.Join(used, "\"\n_ \"")+"\"\n)\n\nfunc main() {}\n")
	u.run("get", library+"/...@latest")
	u.run("mod", "tidy") // also resolves the imports of the modules' tests

	var ours []string
	for module, version := range versions(t, u.dir) {
		if strings.HasPrefix(module, library) {
			ours = append(ours, module)
			assert.Equal(t, u.run("list", "-m", "-f", "{{.Version}}", module+"@latest"), version, module)
			assert.NotContains(t, version, release, module)
		}
	}
	assert.ElementsMatch(t, used, ours)
}

// versions returns the required module versions in dir's go.mod file.
func versions(t *testing.T, dir string) map[string]string {
	var mod struct {
		Require []struct{ Path, Version string }
	}
	printed := command(t, "go", "mod", "edit", "-json", filepath.Join(dir, "go.mod"))
	require.NoError(t, json.Unmarshal([]byte(printed), &mod))
	all := map[string]string{}
	for _, r := range mod.Require {
		all[r.Path] = r.Version
	}
	return all
}
