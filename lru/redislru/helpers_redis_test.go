package redislru

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// longTimeout is a timeout that should not expire, even on a busy machine.
const longTimeout = time.Minute

func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(longTimeout); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("timed out waiting until", what)
		}
	}
}

// nopLogger discards go-redis log messages, which are noisy because tests stop servers on purpose.
type nopLogger struct{}

func (nopLogger) Printf(context.Context, string, ...any) {}

// wrappedClient hides a client's concrete type. Tests share it, because each type that embeds a
// client has more than 1,000 methods to compile.
type wrappedClient struct {
	redis.UniversalClient
	_ func() // makes the type invalid as a map key, unless it is behind a pointer
}

func wrap(client redis.UniversalClient) redis.UniversalClient {
	return &wrappedClient{UniversalClient: client}
}

// redisServer is a real Redis server that a test runs on the loopback interface.
type redisServer struct {
	*exectest.Redis
	t     testing.TB
	addr  string
	admin *redis.Client
}

func startRedis(t testing.TB, args ...string) *redisServer {
	t.Helper()
	r := exectest.StartRedis(t, args...)
	return &redisServer{Redis: r, t: t, addr: r.Addr, admin: newClient(t, r.Addr)}
}

// restart runs a killed server again, and waits until it has loaded its data.
func (s *redisServer) restart() {
	s.t.Helper()
	require.NoError(s.t, s.Start())
	eventually(s.t, "the server responds", func() bool { return s.admin.Ping(s.t.Context()).Err() == nil })
}

// signal sends STOP or CONT to a process.
func signal(t *testing.T, pid int, name string) {
	t.Helper()
	require.NoError(t, exec.Command("sh", "-c", fmt.Sprint("kill -", name, " ", pid)).Run())
}

func (s *redisServer) do(args ...any) any {
	s.t.Helper()
	reply, err := s.admin.Do(s.t.Context(), args...).Result()
	require.NoError(s.t, err, args)
	return reply
}

// client returns a client with default options.
func (s *redisServer) client() *redis.Client { return newClient(s.t, s.addr) }

func newClient(t testing.TB, addr string) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: addr})
	t.Cleanup(func() { c.Close() })
	return c
}

func (s *redisServer) infoContains(section, text string) bool {
	return strings.Contains(s.admin.Info(s.t.Context(), section).Val(), text)
}

// quickSync makes a master start syncing a replica immediately.
var quickSync = []string{"--repl-diskless-sync-delay", "0"}

// startSentinel returns a master, its replica, and a sentinel that monitors them under the name
// "main".
func startSentinel(t *testing.T) (master, replica, sentinel *redisServer) {
	master = startRedis(t, quickSync...)
	replica = startRedis(t, "--replicaof", "127.0.0.1", master.Port)
	eventually(t, "the replica is in sync", func() bool { return replica.infoContains("replication", "master_link_status:up") })
	config := t.TempDir() + "/sentinel.conf"
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil,
		"sentinel monitor main 127.0.0.1 %s 1\nsentinel down-after-milliseconds main 1500\nsentinel failover-timeout main 3000\n", master.Port), 0o600))
	sentinel = startRedis(t, config, "--sentinel")
	// A pause of two seconds would put the sentinel in TILT mode for 30, after which it considers a
	// disconnected replica too stale to promote. Redis 6 lacks this command, so ignore any error.
	sentinel.admin.Do(t.Context(), "SENTINEL", "DEBUG", "tilt-trigger", time.Hour.Milliseconds())
	eventually(t, "the sentinel has discovered the replica", func() bool {
		return strings.Contains(fmt.Sprint(sentinel.do("SENTINEL", "REPLICAS", "main")), "master-link-status:ok")
	})
	return master, replica, sentinel
}

// startCluster starts a cluster with three masters, the first of which owns key's slot. If nodes is
// 4, the last node is a replica of the first.
func startCluster(t *testing.T, nodes int, key string) []*redisServer {
	var all []*redisServer
	for range nodes {
		all = append(all, startRedis(t, append(quickSync, "--cluster-enabled", "yes", "--cluster-node-timeout", "1000", "--cluster-replica-validity-factor", "0")...))
	}
	const slots = 16384
	first := int(all[0].do("CLUSTER", "KEYSLOT", key).(int64))
	for i, s := range all {
		s.do("CLUSTER", "SET-CONFIG-EPOCH", i+1)
		add := []any{"CLUSTER", "ADDSLOTS"}
		for n := i * slots / 3; i < 3 && n < (i+1)*slots/3; n++ {
			add = append(add, (first+n)%slots)
		}
		if i < 3 {
			s.do(add...)
		}
		for _, other := range all[:i] {
			s.do("CLUSTER", "MEET", "127.0.0.1", other.Port)
		}
	}
	for _, s := range all {
		eventually(t, "the cluster is ready", func() bool { return strings.Contains(s.admin.ClusterInfo(t.Context()).Val(), "cluster_state:ok") })
	}
	if nodes > 3 {
		all[3].do("CLUSTER", "REPLICATE", all[0].do("CLUSTER", "MYID"))
		for _, s := range all {
			eventually(t, "all nodes list the replica", func() bool { return strings.Contains(s.admin.ClusterNodes(t.Context()).Val(), "slave") })
		}
		eventually(t, "the replica is in sync", func() bool { return all[3].infoContains("replication", "master_link_status:up") })
	}
	return all
}

// startSingleEndpointCluster starts a one-node cluster, which is how a managed single-endpoint
// cluster appears to clients.
func startSingleEndpointCluster(t *testing.T) *redisServer {
	s := startRedis(t, "--cluster-enabled", "yes")
	add := []any{"CLUSTER", "ADDSLOTS"}
	for slot := range 16384 {
		add = append(add, slot)
	}
	s.do(add...)
	eventually(t, "the cluster is ready", func() bool { return strings.Contains(s.admin.ClusterInfo(t.Context()).Val(), "cluster_state:ok") })
	return s
}

// calls returns how many times the server has executed command, including from scripts.
func (s *redisServer) calls(command string) (n int) {
	stats := s.admin.Info(s.t.Context(), "commandstats").Val()
	if _, rest, ok := strings.Cut(stats, "cmdstat_"+command+":"); ok {
		must(fmt.Sscanf(rest, "calls=%d", &n))
	}
	return n
}

// blocked returns the number of connections waiting in a blocking command.
func (s *redisServer) blocked() int {
	return strings.Count(s.admin.ClientList(s.t.Context()).Val(), "flags=b")
}

// proxy is a TCP proxy that injects network faults between a client and Redis.
type proxy struct {
	addr string

	mu    sync.Mutex
	mode  proxyMode
	conns []net.Conn
}

type proxyMode int

const (
	forwarding proxyMode = iota
	cutting              // closes all connections
	dropping             // keeps connections open, but discards their data
)

func startProxy(t *testing.T, target string) *proxy {
	return startProxyOn(t, must(net.Listen("tcp", "127.0.0.1:0")), target)
}

func startProxyOn(t *testing.T, l net.Listener, target string) *proxy {
	p := &proxy{addr: l.Addr().String()}
	t.Cleanup(func() {
		l.Close()
		p.set(cutting)
	})
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", target)
			p.mu.Lock()
			if err == nil {
				p.conns = append(p.conns, client, server)
			}
			if err != nil || p.mode == cutting {
				client.Close()
			} else {
				go p.copy(client, server)
				go p.copy(server, client)
			}
			p.mu.Unlock()
		}
	}()
	return p
}

// copy forwards data in one direction. Once it has dropped data it never resumes, which simulates a
// half-open connection.
func (p *proxy) copy(to, from net.Conn) {
	defer to.Close()
	buffer, dead := make([]byte, 1<<14), false
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		p.mu.Lock()
		dead = dead || p.mode == dropping
		p.mu.Unlock()
		if !dead {
			_, _ = to.Write(buffer[:n]) // the opposite direction's read detects a failure
		}
	}
}

func (p *proxy) set(mode proxyMode) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mode = mode
	if mode == cutting {
		for _, conn := range p.conns {
			conn.Close()
		}
		p.conns = nil
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
