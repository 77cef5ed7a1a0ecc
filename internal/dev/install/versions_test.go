package install

import (
	"encoding/json"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// olderProgram is the go.mod file of a program that has our versions of Go, xxhash and the test
// libraries. Its other modules, such as those that a newer x/exp would upgrade, are from 2025.
const olderProgram = `module user

go 1.27.0

require (
	github.com/alicebob/miniredis/v2 v2.41.0
	github.com/cespare/xxhash/v2 v2.3.0
	github.com/davecgh/go-spew v1.1.1
	github.com/google/go-cmp v0.7.0
	github.com/pmezard/go-difflib v1.0.0
	github.com/redis/go-redis/v9 v9.17.0
	github.com/stretchr/testify v1.12.1
	github.com/yuin/gopher-lua v1.1.1
	go.uber.org/atomic v1.11.0
	go.yaml.in/yaml/v3 v3.0.5
	golang.org/x/crypto v0.43.0
	golang.org/x/exp v0.0.0-20250408133849-7e4ce0ab07d0
	golang.org/x/mod v0.29.0
	golang.org/x/net v0.46.0
	golang.org/x/sync v0.17.0
	golang.org/x/sys v0.37.0
	golang.org/x/text v0.30.0
	golang.org/x/tools v0.38.0
	google.golang.org/genproto/googleapis/rpc v0.0.0-20250804133106-a7a43d27e69b
	google.golang.org/grpc v1.76.0
	google.golang.org/protobuf v1.36.10
	gopkg.in/yaml.v3 v3.0.1
)
`

// clients maps each nested module to the third-party client library that it integrates with.
var clients = map[string]string{
	"lru/redislru":         "github.com/redis/go-redis/v9",
	"ratelimit/redislimit": "github.com/redis/go-redis/v9",
	"ratelimit/grpclimit":  "google.golang.org/grpc",
}

func TestLibraryForcesNoOtherUpgrades(t *testing.T) {
	assert.Empty(t, newUser(t).upgradedBy(library+"@"+branch))
}

func TestNestedModulesForceOnlyClientUpgrades(t *testing.T) {
	u := newUser(t)
	for _, dir := range repo.Modules(t)[1:] {
		client := clients[dir]
		require.NotEmpty(t, client, "add %s to clients", dir)
		required := versions(t, filepath.Join(repo.Root(t), dir))[client]

		byClient := u.upgradedBy(client + "@" + required)
		require.Equal(t, required, byClient[client])
		assert.Equal(t, byClient, u.upgradedBy(path.Join(library, dir)+"@"+branch), dir)
	}
}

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

// upgradedBy runs "go get query" in olderProgram and returns the new version of each requirement
// that changed. It ignores newly added requirements.
func (u *user) upgradedBy(query string) map[string]string {
	u.write("go.mod", olderProgram)
	before := versions(u.t, u.dir)
	u.run("get", query)
	upgraded := map[string]string{}
	for module, version := range versions(u.t, u.dir) {
		if old, ok := before[module]; ok && old != version {
			upgraded[module] = version
		}
	}
	return upgraded
}

// versions returns the required module versions in dir's go.mod file, and its Go version under the
// key "go".
func versions(t *testing.T, dir string) map[string]string {
	var mod struct {
		Go      string
		Require []struct{ Path, Version string }
	}
	printed := command(t, "go", "mod", "edit", "-json", filepath.Join(dir, "go.mod"))
	require.NoError(t, json.Unmarshal([]byte(printed), &mod))
	all := map[string]string{"go": mod.Go}
	for _, r := range mod.Require {
		all[r.Path] = r.Version
	}
	return all
}
