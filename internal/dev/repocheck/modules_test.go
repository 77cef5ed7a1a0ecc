package repocheck

import (
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// CI and the release process rely on .ci/modules, so it must list every published module, starting
// with the root module.
func TestEveryPublishedModuleIsListed(t *testing.T) {
	var published []string
	for name := range files(t, func(name string) bool { return path.Base(name) == "go.mod" }) {
		dir := path.Dir(name)
		top, _, _ := strings.Cut(dir, "/")
		if !slices.Contains([]string{"bench", "examples", "internal", "tools"}, top) && !strings.Contains(dir, "testdata") {
			published = append(published, dir)
		}
	}
	assert.ElementsMatch(t, published, repo.Modules(t))
	assert.Equal(t, ".", repo.Modules(t)[0])
}

// The go command reads the go.mod file of every required module version, even for modules in the
// workspace. A commit cannot be downloaded until it is pushed, so go.work must replace each distkit
// version that a published module requires.
func TestWorkspaceReplacesRequiredCommits(t *testing.T) {
	var work goMod
	require.NoError(t, json.Unmarshal([]byte(repo.Go(t, root, "work", "edit", "-json")), &work))
	replaced, required := map[module]bool{}, map[module]bool{}
	for _, r := range work.Replace {
		replaced[r.Old] = true
	}
	for _, dir := range repo.Modules(t) {
		for _, m := range readGoMod(t, dir).Require {
			if within(m.Path, repo.Library) {
				required[m] = true
			}
		}
	}
	assert.Equal(t, required, replaced, "run .ci/require-main to update go.work")
}

// licenses lists the accepted licenses, with a pattern that identifies each. Order matters, because
// the BSD-2-Clause pattern also matches BSD-3-Clause.
var licenses = []struct{ name, words string }{
	{"Apache-2.0", `^Apache License Version 2\.0, January 2004`},
	{"MIT", `Permission is hereby granted, free of charge, to any person obtaining a copy`},
	{"BSD-3-Clause", `Redistribution and use in source and binary forms.*Neither the names? of .* nor the names of`},
	{"BSD-2-Clause", `Redistribution and use in source and binary forms`},
}

// licenseOf returns the license of the module in dir, or "" if it has no accepted
// license.
func licenseOf(dir string) string {
	paths, _ := filepath.Glob(filepath.Join(dir, "LICENSE*"))
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return ""
		}
		oneLine := strings.Join(strings.Fields(string(text)), " ")
		for _, l := range licenses {
			if regexp.MustCompile(l.words).MatchString(oneLine) {
				return l.name
			}
		}
	}
	return ""
}

// Every dependency of a published module, including test dependencies, must have an accepted
// license.
func TestLicenses(t *testing.T) {
	assert.Equal(t, "Apache-2.0", licenseOf(root))
	assert.Empty(t, licenseOf(root+"/docs"), "a directory without a license file must not match")
	for _, dir := range repo.Modules(t) {
		seen := map[string]string{}
		for line := range strings.Lines(repo.Go(t, path.Join(root, dir), "list", "-deps", "-test", "-f", "{{with .Module}}{{.Path}} {{.Dir}}{{end}}", "./...")) {
			path, where, ok := strings.Cut(strings.TrimSpace(line), " ")
			if ok && !within(path, repo.Library) && seen[path] == "" {
				seen[path] = licenseOf(where)
				assert.NotEmpty(t, seen[path], "%s, required by %s, has no accepted license", path, dir)
			}
		}
		assert.NotEmpty(t, seen[`github.com/cespare/xxhash/v2`], "%s: %v", dir, seen)
	}
}

// goMod holds the parts of a go.mod or go.work file that these tests need.
type goMod struct {
	Require []module
	Replace []struct{ Old module }
}

type module struct{ Path, Version string }

func readGoMod(t *testing.T, dir string) (m goMod) {
	require.NoError(t, json.Unmarshal([]byte(repo.Go(t, path.Join(root, dir), "mod", "edit", "-json")), &m))
	return m
}

// uninstallable returns the reason that a module with this go.mod file cannot be installed, or ""
// if it can.
func (m goMod) uninstallable() string {
	for _, r := range m.Replace {
		return "it replaces " + r.Old.Path + ", which the go command ignores in a dependency"
	}
	for _, r := range m.Require {
		if r.Path == repo.Library && r.Version == "v0.0.0" {
			return "it requires v0.0.0 of the library, which does not exist"
		}
	}
	return ""
}

// Within this repository, go.work overrides the requirements in each go.mod file. A broken
// requirement would therefore affect users without failing any other test.
func TestPublishedModulesAreInstallable(t *testing.T) {
	for _, dir := range repo.Modules(t) {
		assert.Empty(t, readGoMod(t, dir).uninstallable(), dir)
	}
}

func TestUninstallable(t *testing.T) {
	for mod, want := range map[string]string{
		`{"Require": [{"Path": "github.com/distkit/distkit", "Version": "v0.1.0"}]}`: "",
		`{"Require": [{"Path": "github.com/distkit/distkit", "Version": "v0.0.0"}]}`: "does not exist",
		`{"Replace": [{"Old": {"Path": "example.com/fork"}}]}`:                       "example.com/fork",
	} {
		var m goMod
		require.NoError(t, json.Unmarshal([]byte(mod), &m))
		got := m.uninstallable()
		if want == "" {
			assert.Empty(t, got)
		} else {
			assert.Contains(t, got, want)
		}
	}
}
