package servertest

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// Pause stops all the server's processes with SIGSTOP. Crash and Remove still work afterward.
func (s *Postgres) Pause(t *testing.T) {
	lockFile, err := os.ReadFile(filepath.Join(s.Dir, "data", "postmaster.pid"))
	require.NoError(t, err)
	postmaster, _, _ := strings.Cut(string(lockFile), "\n")
	pause := func(pid string) {
		n, err := strconv.Atoi(pid)
		require.NoError(t, err)
		require.NoError(t, syscall.Kill(n, syscall.SIGSTOP))
	}
	pause(postmaster)

	// Each child has its own process group, so no single signal reaches them all.
	children, err := os.ReadFile(fmt.Sprintf("/proc/%s/task/%[1]s/children", postmaster))
	require.NoError(t, err)
	for child := range strings.FieldsSeq(string(children)) {
		pause(child)
	}
}
