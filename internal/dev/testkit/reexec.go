package testkit

import (
	"errors"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
)

// Executable returns the path of the test binary, for a test that runs it as a subprocess. It skips
// the test if the binary is for another architecture, as with go test -exec qemu-s390x.
func Executable(t testing.TB) string {
	t.Helper()
	path, err := runnableExecutable()
	if errors.Is(err, syscall.ENOEXEC) {
		t.Skipf("the test binary cannot start itself under an emulator: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

var runnableExecutable = sync.OnceValues(func() (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", err
	}
	return path, exec.Command(path, "-test.list=^$").Run()
})
