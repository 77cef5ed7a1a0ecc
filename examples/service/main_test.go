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

// README.md shows what the demonstration prints after the addresses.
func TestDemo(t *testing.T) {
	readme, err := os.ReadFile("README.md")
	require.NoError(t, err)
	_, want, _ := strings.Cut(string(readme), "```text\n")
	want, _, _ = strings.Cut(want, "```")
	reads := regexp.MustCompile(`was read \d\d? times`) // a cache that lost its subscription for a moment reads again

	for name, program := range map[string]string{"embedded": "", "real": "redis-server"} {
		t.Run(name, func(t *testing.T) {
			if _, err := exec.LookPath(program); program != "" && err != nil && os.Getenv("REDISLIMIT_REDIS") != "required" {
				t.Skip("redis-server is not installed")
			}
			// The cases take turns. A redis-server that starts holds copies of all sockets until its exec, so the
			// port that freeAddress has just closed for the other case would still be in use.
			var out strings.Builder
			d := demo{out: &out, program: program, timeout: time.Minute} // a busy machine is no outage
			require.NoError(t, d.run(t.Context()), &out)
			_, got, _ := strings.Cut(out.String(), "\n\n")
			assert.Equal(t, reads.ReplaceAllString(want, ""), reads.ReplaceAllString(got, ""))
		})
	}
}
