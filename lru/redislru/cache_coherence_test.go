package redislru

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Event kinds that workers report.
const (
	eventRead    = "read"    // timestamped when the read started
	eventWritten = "written" // Set returned
	eventSent    = "sent"    // the Flush after a Set returned
)

type event struct {
	process, key, version int
	kind                  string
	at                    int64
}

// violations describes each stale read in history. A read is stale if it misses an earlier write by
// the same process, or a write whose invalidation was sent more than stalenessBound before the
// read.
func violations(history []event) (found []string) {
	writes := map[int][]event{}
	for _, e := range history {
		if e.kind != eventRead {
			writes[e.key] = append(writes[e.key], e)
		}
	}
	for _, r := range history {
		for _, w := range writes[r.key] {
			own := w.kind == eventWritten && w.process == r.process && w.at < r.at
			if r.kind == eventRead && r.version < w.version && (own || w.kind == eventSent && w.at+int64(stalenessBound) < r.at) {
				found = append(found, fmt.Sprintf("process %d read version %d of key %d, %v after version %d was %s by process %d",
					r.process, r.version, r.key, time.Duration(r.at-w.at), w.version, w.kind, w.process))
				break
			}
		}
	}
	return found
}

// loadTime is the delay between the database reading a row and responding.
const loadTime = 5 * time.Millisecond

// service runs worker processes that share one database, and records their reads and writes.
type service struct {
	t        *testing.T
	database string
	workers  []worker
	running  []*exec.Cmd
	hold     func() // called before the database responds to a load

	mu       sync.Mutex
	versions map[string]int
	loads    int
	history  []event
	started  int
}

// startService starts a process for each worker.
func startService(t *testing.T, hold func(), workers ...worker) *service {
	s := &service{t: t, workers: workers, running: make([]*exec.Cmd, len(workers)), versions: map[string]int{}, hold: hold}
	database := httptest.NewServer(s)
	t.Cleanup(database.Close)
	s.database = database.URL
	for i := range workers {
		s.start(i)
	}
	t.Cleanup(s.stop)
	return s
}

func slowLoad() { time.Sleep(loadTime) }

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	if r.Method == http.MethodPut {
		s.versions[r.URL.Path]++
	} else {
		s.loads++
	}
	version := s.versions[r.URL.Path]
	s.mu.Unlock()
	if r.Method == http.MethodGet {
		s.hold()
	}
	fmt.Fprint(w, version)
}

func (s *service) start(i int) {
	w := s.workers[i]
	w.Database = s.database
	cmd := exec.Command(testkit.Executable(s.t))
	cmd.Env, cmd.Stderr = append(os.Environ(), workerEnv+"="+string(must(json.Marshal(w)))), os.Stderr
	must(cmd.StdinPipe()) // the worker exits when this process does
	out := must(cmd.StdoutPipe())
	require.NoError(s.t, cmd.Start())
	s.running[i] = cmd
	s.started++
	go s.record(s.started, out)
}

func (s *service) record(process int, out io.Reader) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		e := event{process: process}
		if _, err := fmt.Sscan(lines.Text(), &e.kind, &e.key, &e.version, &e.at); err == nil {
			s.mu.Lock()
			s.history = append(s.history, e)
			s.mu.Unlock()
		}
	}
}

// kill kills worker i. It fails the test if the worker has already exited, which happens if a cache
// call returned an error.
func (s *service) kill(i int) {
	require.NoError(s.t, s.running[i].Process.Kill())
	assert.ErrorContains(s.t, s.running[i].Wait(), "killed")
}

func (s *service) stop() {
	for i := range s.running {
		s.kill(i)
	}
}

func (s *service) events() []event {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.history
}

// await blocks until the given number of processes report a new event of this kind. It waits for at
// least twice the staleness bound, so that any stale value has time to be read.
func (s *service) await(kind string, processes int) {
	s.t.Helper()
	now := time.Now().UnixNano()
	eventually(s.t, fmt.Sprint(processes, " processes report the event ", kind), func() bool {
		seen := map[int]bool{}
		for _, e := range s.events() {
			if e.kind == kind && e.at > now {
				seen[e.process] = true
			}
		}
		return len(seen) >= processes
	})
	time.Sleep(time.Until(time.Unix(0, now).Add(2 * stalenessBound)))
}

// injectFault starts a fault by calling begin, and clears it by calling end. It checks that the
// given number of processes keep writing during the fault, that all processes send invalidations
// afterward, and that no read is stale.
func (s *service) injectFault(fault string, writing int, begin, end func()) {
	s.t.Helper()
	begin()
	s.await(eventWritten, writing)
	end()
	s.await(eventSent, len(s.workers))
	require.Empty(s.t, violations(s.events()), fault)
}

// verify waits until some reads were cache hits, and checks that no read was stale.
func (s *service) verify() {
	s.await(eventRead, len(s.workers)) // long enough for the caches to resume using L2
	eventually(s.t, "some reads are cache hits", func() bool {
		events, loads := s.counts()
		return loads < events[eventRead]
	})
	require.Empty(s.t, violations(s.events()))
	events, loads := s.counts()
	s.t.Logf("%v, and %d loads", events, loads)
}

// counts returns the number of events of each kind, and the number of database loads.
func (s *service) counts() (events map[string]int, loads int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	events = map[string]int{}
	for _, e := range s.history {
		events[e.kind]++
	}
	return events, s.loads
}

func behindProxies(t *testing.T, server *redisServer, w worker) (workers []worker, proxies []*proxy) {
	for range 3 {
		p := startProxy(t, server.addr)
		w.Addrs = []string{p.addr}
		workers, proxies = append(workers, w), append(proxies, p)
	}
	return workers, proxies
}

func TestCoherenceWithOneServer(t *testing.T) {
	t.Parallel()
	for name, second := range map[string]bool{"without L2": false, "with L2": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := startRedis(t)
			workers, proxies := behindProxies(t, server, worker{SecondLevel: second})
			s := startService(t, slowLoad, workers...)
			s.await(eventSent, 3)
			server.do("SAVE")
			s.injectFault("connections are cut", 3, func() { proxies[0].set(cutting) }, func() { proxies[0].set(forwarding) })
			s.injectFault("connections are dropped silently", 3, func() { proxies[1].set(dropping) }, func() { proxies[1].set(forwarding) })
			s.injectFault("Redis is killed, and starts with old data", 3, server.Kill, server.restart)
			s.injectFault("Redis is paused", 3, func() { signal(t, server.PID, "STOP") }, func() { signal(t, server.PID, "CONT") })
			pid := s.running[2].Process.Pid
			s.injectFault("a process is paused, and Redis is flushed", 2, func() { signal(t, pid, "STOP") }, func() {
				server.do("FLUSHALL")
				signal(t, pid, "CONT")
			})
			s.injectFault("a process is killed", 2, func() { s.kill(0) }, func() { s.start(0) })
			s.verify()
		})
	}
}

// failOver interrupts replication, kills the master and waits for the replica's promotion. The new
// master then holds values whose invalidations it never received.
func (s *service) failOver(master, replica *redisServer) {
	s.await(eventSent, 3)
	s.injectFault("the master fails", 3, func() {
		replica.do("CONFIG", "SET", "masterauth", "wrong")
		master.do("CLIENT", "KILL", "TYPE", "replica")
		s.await(eventSent, 3)
		master.Kill()
	}, func() {
		eventually(s.t, "the replica is the master", func() bool { return replica.infoContains("replication", "role:master") })
	})
	s.verify()
}

func TestCoherenceWithSentinel(t *testing.T) {
	t.Parallel()
	master, replica, sentinel := startSentinel(t)
	w := worker{Addrs: []string{sentinel.addr}, Sentinel: true, SecondLevel: true}
	startService(t, slowLoad, w, w, w).failOver(master, replica)
}

func TestCoherenceWithCluster(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 4, "{"+cacheName+"}")
	w := worker{Addrs: []string{nodes[1].addr, nodes[2].addr}, SecondLevel: true}
	startService(t, slowLoad, w, w, w).failOver(nodes[0], nodes[3])
}

func TestCheckerDetectsInjectedBugs(t *testing.T) {
	t.Parallel()
	for _, m := range []mistake{pubSub, noLeases} {
		t.Run(string(m), func(t *testing.T) {
			t.Parallel()
			workers, proxies := behindProxies(t, startRedis(t), worker{Mistake: m, SecondLevel: true})
			s := startService(t, slowLoad, workers...)
			s.await(eventSent, 3)
			if m == pubSub {
				require.Empty(t, violations(s.events()), "Pub/Sub must be coherent until a connection is cut")
			}
			eventually(t, "the checker finds a stale read", func() bool {
				if m == pubSub {
					proxies[0].set(cutting)
					s.await(eventSent, 2)
					proxies[0].set(forwarding)
				}
				s.await(eventRead, 3)
				return len(violations(s.events())) > 0
			})
			t.Log(violations(s.events())[0])
		})
	}
}

func TestStampedeCausesOneLoad(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	var workers []worker
	for _, readers := range []int{333, 333, 334} {
		workers = append(workers, worker{Addrs: []string{server.addr}, Stampede: readers})
	}
	loading := make(chan struct{})
	s := startService(t, func() { <-loading }, workers...)
	finish := sync.OnceFunc(func() { close(loading) })
	defer finish()
	eventually(t, "all processes have connected", func() bool {
		return strings.Count(server.admin.ClientList(t.Context()).Val(), "cmd=xread") >= 3
	})
	finish()
	eventually(t, "all reads have returned", func() bool { return len(s.events()) == 1000 })
	s.mu.Lock()
	defer s.mu.Unlock()
	assert.Equal(t, 1, s.loads)
}
