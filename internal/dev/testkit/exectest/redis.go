package exectest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"testing"
	"time"
)

// RedisPath returns the path of redis-server, or of the program that DISTKIT_REDIS_SERVER names.
func RedisPath() (string, error) {
	return exec.LookPath(cmp.Or(os.Getenv("DISTKIT_REDIS_SERVER"), "redis-server"))
}

// HasRedis reports whether Redis is installed. It fails the test if Redis is missing but required.
func HasRedis(t testing.TB) bool {
	t.Helper()
	_, err := RedisPath()
	if err != nil && os.Getenv("DISTKIT_REDIS_SERVER") != "" {
		t.Fatalf("DISTKIT_REDIS_SERVER: %v", err)
	}
	return found(t, err)
}

// Redis is a server on the loopback interface that saves its data only on request. It never
// outlives this process.
type Redis struct {
	Addr, Port string
	Dir        string   // the server's working directory
	Args       []string // the command line, which can be changed before Start
	PID        int

	portLock io.Closer
	shell    *exec.Cmd
	stdin    io.Closer // closing it kills the server
}

// StartRedis runs a server until the test ends. Without Redis, it skips or fails the test like
// [LookPath]. Call it outside a synctest bubble.
func StartRedis(t testing.TB, args ...string) *Redis {
	t.Helper()
	if !HasRedis(t) {
		t.Skip("redis-server is not in PATH")
	}
	r, err := NewRedis(t.TempDir(), args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// NewRedis is like [StartRedis] for a server that several tests or benchmarks share. The server runs
// in dir until it is closed or garbage collected.
func NewRedis(dir string, args ...string) (*Redis, error) {
	program, err := RedisPath()
	if err != nil {
		return nil, err
	}
	port, lock, err := reservePort()
	if err != nil {
		return nil, err
	}
	r := &Redis{Addr: "127.0.0.1:" + port, Port: port, Dir: dir, portLock: lock}
	r.Args = append([]string{program}, args...) // a configuration file must come first
	r.Args = append(r.Args, "--bind", "127.0.0.1", "--port", port, "--save", "")
	if err := r.Start(); err != nil {
		lock.Close()
		return nil, err
	}
	return r, nil
}

// supervise runs a server and kills it, even if it is paused, when stdin closes. That also happens if
// this process crashes. The shell ignores the signals that are sent to a whole process group. It prints the
// server's PID to stderr, and closes its own stdout so that the pipe ends when the server exits.
const supervise = `trap '' HUP INT TERM; "$0" "$@" 2>&1 & echo $! >&2; exec >&-; read x; kill -9 $!; wait`

// Start restarts a killed server with the same address and directory. It waits until the server
// responds, which it may do while still loading its data.
func (r *Redis) Start() error {
	shell := exec.Command("sh", append([]string{"-c", supervise}, r.Args...)...)
	shell.Dir = r.Dir
	stdin, inErr := shell.StdinPipe()
	stdout, outErr := shell.StdoutPipe()
	stderr, errErr := shell.StderrPipe()
	if err := errors.Join(inErr, outErr, errErr); err != nil {
		return err
	}
	if err := shell.Start(); err != nil {
		return err
	}
	r.shell, r.stdin = shell, stdin
	log := make(chan []byte, 1) // receives when the server exits
	go func() {
		text, _ := io.ReadAll(stdout) // Kill closes the pipe
		log <- text
	}()

	_, err := fmt.Fscan(stderr, &r.PID)
	if err == nil {
		err = r.awaitReply(func() bool { return len(log) > 0 })
	}
	if err != nil {
		r.Kill()
		return fmt.Errorf("%q did not start: %w\n%s", r.Args, err, <-log)
	}
	return nil
}

func (r *Redis) awaitReply(exited func() bool) error {
	deadline := time.Now().Add(time.Minute)
	for {
		err := ping(r.Addr, deadline)
		if err == nil || exited() || time.Now().After(deadline) {
			return err
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// ping accepts any reply, including LOADING and NOAUTH.
func ping(addr string, deadline time.Time) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(deadline)          // fails only on a closed connection
	_, _ = io.WriteString(conn, "PING\r\n") // the read reports a failure
	_, err = conn.Read(make([]byte, 1))
	return err
}

// Kill stops the server as a crash would, but keeps its port reserved. It is safe to call more than once.
func (r *Redis) Kill() {
	r.stdin.Close()
	_ = r.shell.Wait() // fails if the server was already killed
}

// Close kills the server and releases its port.
func (r *Redis) Close() {
	r.Kill()
	r.portLock.Close()
}

var portsTried atomic.Int32

// reservePort returns a port that no other test uses. Both the port and its cluster bus port, which is
// 10,000 higher, are below the ephemeral range.
//
// Another test process could pick the port before the server binds it, and the tests would then share a
// server. The UDP port with the same number serves as a lock.
func reservePort() (port string, lock io.Closer, err error) {
	const first, count = 11_000, 10_000
	for range count {
		port = strconv.Itoa(first + (os.Getpid()*100+int(portsTried.Add(1)))%count)
		if lock, err = net.ListenPacket("udp", "127.0.0.1:"+port); err != nil {
			continue
		}
		var l net.Listener
		if l, err = net.Listen("tcp", "127.0.0.1:"+port); err == nil {
			l.Close()
			return port, lock, nil
		}
		lock.Close()
	}
	return "", nil, fmt.Errorf("no free port: %w", err)
}
