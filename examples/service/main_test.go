package main

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The demo's output after the addresses must match README.md.
func TestDemo(t *testing.T) {
	readme, err := os.ReadFile("README.md")
	require.NoError(t, err)
	_, want, _ := strings.Cut(string(readme), "```text\n")
	want, _, _ = strings.Cut(want, "```")
	reads := regexp.MustCompile(`was read \d\d? times`) // the count varies: a cache reloads if it briefly loses its subscription

	for name, program := range map[string]string{"embedded": "", "real": "redis-server"} {
		t.Run(name, func(t *testing.T) {
			if _, err := exec.LookPath(program); program != "" && err != nil && os.Getenv("DISTKIT_REQUIRE_PROGRAMS") != "1" {
				t.Skip("redis-server is not installed")
			}
			// Do not run the subtests in parallel. Between fork and exec, the redis-server child
			// holds copies of all sockets, so the port that freeAddress just released for the other
			// subtest would still be in use.
			var out strings.Builder
			d := demo{out: &out, program: program, timeout: time.Minute} // so a slow machine does not look like an outage
			require.NoError(t, d.run(t.Context()), &out)
			_, got, _ := strings.Cut(out.String(), "\n\n")
			assert.Equal(t, reads.ReplaceAllString(want, ""), reads.ReplaceAllString(got, ""))
		})
	}
}
