package install

import (
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
)

// Two packages with different imports instantiate a generic function that calls redislru.WithTTL and
// lru.WithTTL. If both options can be inlined, compilers before Go 1.27 run lru's closure on redislru's
// settings, where it acts as WithSecondLevel. See closures_test.go in internal/dev/repocheck.
func TestOptionsWithSameName(t *testing.T) {
	repo.Require(t, "INSTALL", "it compiles a program with caches")
	assert.Contains(t, repo.Go(t, ".", "run", "./testdata/closures"), "redislru: WithTTL is -1ns")
}

// The mix-up affects any two packages. Here, merkle.WithSecret would run ring's closure, and crash NewTree.
func TestPairedSecretOptions(t *testing.T) {
	repo.Require(t, "INSTALL", "it compiles a program")
	out := repo.Go(t, ".", "run", "./testdata/secret")
	assert.Contains(t, out, "tree uses the secret: true")
	assert.Contains(t, out, "ring uses the secret: true")
}
