package upgrade

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var cluster = flag.String("cluster", "", "run TestKeyChangeInRedis on the scratch Cluster with these comma-separated `addresses`")

// A deploy deletes a struct key's text methods, and is rolled back. No process may keep a value that the other
// version has changed, in memory or in the L2 cache.
func TestKeyChangeInRedis(t *testing.T) {
	const pkg = "lru/redislru/testdata/keypeer"
	released := filepath.Join(latestRelease(t), pkg)
	hasStructKeys := exists(filepath.Join(latestRelease(t), "lru/redislru/shape.go"))
	if !exists(released) {
		require.NoError(t, os.CopyFS(released, os.DirFS(filepath.Join(repo.Root(t), pkg))))
	}
	p, addr := build(t, pkg, "build"), *cluster
	if addr == "" {
		addr = exectest.StartRedis(t).Addr
	}
	old, next := []string{p.old, "marshaled"}, []string{p.new, "struct"}
	pairs := map[string][2][]string{"old to new": {old, next}, "new to old": {next, old}}
	sameKeys := map[string][2][]string{"marshaled": {old, {p.new, "marshaled"}}, "struct": {next, next}}
	if hasStructKeys {
		sameKeys["struct"] = [2][]string{{p.old, "struct"}, next}
	}

	for _, kind := range []string{"cache", "cache+l2", "grouped", "grouped+l2"} {
		for direction, pair := range pairs {
			t.Run(kind+" "+direction, func(t *testing.T) {
				database := t.TempDir()
				once := func(version []string, command string) string {
					cmd := exec.Command(version[0], addr, version[1], kind, database)
					cmd.Stdin = strings.NewReader(command)
					return repo.Output(t, cmd)
				}
				once(pair[0], "update a first")
				require.Equal(t, "first loaded", once(pair[0], "get a"))
				once(pair[1], "update a second")
				once(pair[0], "update b other")
				assert.Equal(t, "second loaded", once(pair[0], "get a"), "after a rollback")

				from := startCache(t, pair[0][0], addr, pair[0][1], kind, database)
				to := startCache(t, pair[1][0], addr, pair[1][1], kind, database)
				previous := "second"
				for i, text := range []string{"third", "fourth", "fifth", "sixth"} {
					awaitResponse(t, from, "get a", previous+" cached")
					awaitResponse(t, to, "get a", previous+" cached")
					[]func(string) string{from, to}[i%2]("update a " + text)
					previous = text
				}
				awaitResponse(t, from, "get a", previous+" cached")
			})
		}

		for key, pair := range sameKeys {
			t.Run(kind+" both "+key, func(t *testing.T) {
				database := t.TempDir()
				a := startCache(t, pair[0][0], addr, key, kind, database)
				require.NoError(t, os.WriteFile(filepath.Join(database, "b"), []byte("kept"), 0o600))
				b := startCache(t, pair[1][0], addr, key, kind, database)
				b("get b")
				for _, text := range []string{"first", "second"} {
					a("update a " + text)
					awaitResponse(t, b, "get a", text+" cached")
					if strings.HasSuffix(kind, "+l2") {
						assert.Equal(t, "kept cached", a("get b"), "the L2 cache has key b")
					}
					a("get b")
					assert.Equal(t, "kept cached", b("get b"), "key b was not invalidated")
					a, b = b, a
				}
			})
		}
	}
}
