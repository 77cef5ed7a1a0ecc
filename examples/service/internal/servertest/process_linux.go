package servertest

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// Run starts a program, and kills it when the test ends. Both of its output streams go to output.
func Run(t *testing.T, output io.Writer, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = []string{"HOME=" + t.TempDir()} // hides the user's configuration and proxy settings
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // in case the test panics
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // reports that the program was killed
	return cmd
}

// UnusedAddr returns a free port on a random loopback address, where no other test is likely to take it.
func UnusedAddr(t *testing.T) string {
	l, err := net.Listen("tcp", fmt.Sprintf("127.1.%d.%d:0", rand.N(256), 1+rand.N(254)))
	require.NoError(t, err)
	defer l.Close()
	return l.Addr().String()
}

// WriteFile writes a configuration file in a new temporary directory.
func WriteFile(t *testing.T, name, text string) (path string) {
	path = filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
