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

	"github.com/distkit/distkit/internal/testkit/repo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The gate and the release steps work from .ci/modules, so it must list every module
// that is not for this repository alone, with the root module first.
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

// The go command reads the go.mod of every version that a module of the workspace requires,
// even if the workspace has that module in a folder. So go.work itself must replace the
// commits that published modules require, which nobody can download before they are pushed.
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
	assert.Equal(t, required, replaced, ".ci/require-main updates go.work")
}

// licenses has the accepted licenses, and words that identify each. The order matters,
// because BSD-3-Clause also contains the words of BSD-2-Clause.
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

// All dependencies of published modules and of their tests must have an accepted license.
func TestLicenses(t *testing.T) {
	assert.Equal(t, "Apache-2.0", licenseOf(root))
	assert.Empty(t, licenseOf(root+"/docs"), "no license is none of ours")
	for _, dir := range repo.Modules(t) {
		seen := map[string]string{}
		for line := range strings.Lines(repo.Go(t, path.Join(root, dir), "list", "-deps", "-test", "-f", "{{with .Module}}{{.Path}} {{.Dir}}{{end}}", "./...")) {
			path, where, ok := strings.Cut(strings.TrimSpace(line), " ")
			if ok && !within(path, repo.Library) && seen[path] == "" {
				seen[path] = licenseOf(where)
				assert.NotEmpty(t, seen[path], "%s, which %s needs, has no license that we know", path, dir)
			}
		}
		assert.NotEmpty(t, seen[`github.com/cespare/xxhash/v2`], "%s: %v", dir, seen)
	}
}

// goMod has the fields of a go.mod or go.work that the tests use.
type goMod struct {
	Require []module
	Replace []struct{ Old module }
}

type module struct{ Path, Version string }

func readGoMod(t *testing.T, dir string) (m goMod) {
	require.NoError(t, json.Unmarshal([]byte(repo.Go(t, path.Join(root, dir), "mod", "edit", "-json")), &m))
	return m
}

// uninstallable returns the reason why nobody can install a module with that
// go.mod, or "" if there is none.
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

// Users get a published module with the requirements in its go.mod. In this repository,
// go.work replaces them by local folders, so other tests do not notice a wrong go.mod.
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
