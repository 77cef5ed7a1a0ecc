//go:build unix

package lru_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/require"
)

const (
	stoppedChild = "LRU_STOPPED_CHILD"
	stoppedTTL   = 300 * time.Millisecond
)

// A process that is suspended and resumed, as by docker pause or a serverless platform, must not
// return entries that expired while it was suspended.
func TestExpiryWhileProcessStopped(t *testing.T) {
	if os.Getenv(stoppedChild) != "" {
		runStoppedChild()
		os.Exit(0)
	}
	child := exec.Command(testkit.Executable(t), "-test.run=^"+t.Name()+"$")
	// With GOMAXPROCS=1, the child resumes reading before any of its timers can fire.
	child.Env = append(os.Environ(), stoppedChild+"=1", "GOMAXPROCS=1")
	child.Stderr = os.Stderr
	out, err := child.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())
	defer func() { require.NoError(t, child.Wait()) }()

	lines := bufio.NewReader(out)
	line, err := lines.ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "filled\n", line)
	require.NoError(t, child.Process.Signal(syscall.SIGSTOP))
	time.Sleep(2 * stoppedTTL) // must be real time, since the OS clock keeps running while the child is stopped
	require.NoError(t, child.Process.Signal(syscall.SIGCONT))
	line, err = lines.ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "found late: Cache 0, Concurrent 0, Backed 0\n", line)
}

// runStoppedChild is the child process. It fills a cache of each type, reads from them in a loop,
// and prints how many reads returned an entry whose TTL had already elapsed.
func runStoppedChild() {
	must := func(err error) {
		if err != nil {
			panic(err)
		}
	}
	cache, err := lru.New[int, int](8)
	must(err)
	concurrent, err := lru.NewConcurrent[int, int](8)
	must(err)
	backed, err := lru.NewBacked(8, new(constantStore), lru.Backing[float64]{})
	must(err)
	cache.SetWithTTL(1, 1, stoppedTTL)
	concurrent.SetWithTTL(1, 1, stoppedTTL)
	must(backed.SetWithTTL(bg, 1, whole{}, stoppedTTL))
	filled := time.Now()

	var late [3]int
	const warmUpRounds = 1000
	for round := 0; round <= warmUpRounds || time.Since(filled) < 2*stoppedTTL; round++ {
		if round == warmUpRounds {
			fmt.Println("filled")
		}
		for i, get := range []func() bool{
			func() bool {
				_, ok := cache.Get(1)
				return ok
			},
			func() bool {
				_, ok := concurrent.Get(1)
				return ok
			},
			func() bool {
				_, ok := backed.Peek(1)
				return ok
			},
		} {
			expired := time.Since(filled) > stoppedTTL
			if get() && expired {
				late[i]++
			}
		}
	}
	fmt.Printf("found late: Cache %d, Concurrent %d, Backed %d\n", late[0], late[1], late[2])
}
