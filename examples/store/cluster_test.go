package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const testSecret = "00112233445566778899aabbccddeeff"

// TestMain runs the program instead of the tests if STORE_MAIN is set, so that each node can be a process.
func TestMain(m *testing.M) {
	if os.Getenv("STORE_MAIN") == "" {
		m.Run()
		return
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // ends when the tests exit, even if they crash
		os.Exit(1)
	}()
	main()
}

// process is a node that a test can kill and restart.
type process struct {
	t                         *testing.T
	name, address, seeds, dir string
	cmd                       *exec.Cmd
}

// startCluster starts n nodes, and waits until each one's replica answers reads.
func startCluster(t *testing.T, n int) []*process {
	addresses := freeAddresses(t, n)
	var nodes []*process
	for i, address := range addresses {
		p := &process{t: t, name: fmt.Sprint("node", i), address: address, seeds: strings.Join(addresses, ","), dir: t.TempDir()}
		p.start()
		nodes = append(nodes, p)
	}
	for _, p := range nodes {
		p.awaitReplica()
	}
	return nodes
}

func freeAddresses(t *testing.T, n int) (addresses []string) {
	for range n {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		defer listener.Close()
		addresses = append(addresses, listener.Addr().String())
	}
	return addresses
}

func (p *process) start() {
	self, err := os.Executable()
	require.NoError(p.t, err)
	cmd := exec.CommandContext(p.t.Context(), self, "-name", p.name, "-listen", p.address, "-seeds", p.seeds, "-dir", p.dir, "-interval", "5s")
	cmd.Env = append(cmd.Environ(), "STORE_MAIN=1", "CLUSTER_SECRET="+testSecret)
	cmd.Stderr = p.t.Output()
	_, err = cmd.StdinPipe()
	require.NoError(p.t, err)
	require.NoError(p.t, cmd.Start())
	p.t.Cleanup(func() { _ = cmd.Wait() }) // reports the kill
	p.cmd = cmd
}

func (p *process) kill() {
	require.NoError(p.t, p.cmd.Process.Kill())
	_ = p.cmd.Wait() // reports the kill
}

// replicaClient returns a client that calls p's replica directly.
func (p *process) replicaClient() *httpquorum.Client {
	secret, err := distkit.ParseSecret(testSecret)
	require.NoError(p.t, err)
	client, err := httpquorum.NewClient(func(string) string { return "http://" + p.address + "/replica" }, httpquorum.WithSecret(secret))
	require.NoError(p.t, err)
	return client
}

// awaitReplica waits until a new node has compared its rows with its peers', which it cannot do while one is down.
func (p *process) awaitReplica() {
	client := p.replicaClient()
	eventually(p.t, func(t *assert.CollectT) {
		var err error
		for key := range 100 { // with more than three nodes, a node owns only some keys
			if _, err = client.Get(p.t.Context(), quorum.Target{Node: p.name, Owner: p.name}, fmt.Sprint(key)); err == nil {
				break
			}
		}
		require.NoError(t, err)
	})
}

func (p *process) call(method, path, body string) (status int, text string, err error) {
	request, err := http.NewRequestWithContext(p.t.Context(), method, "http://"+p.address+path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	reply, err := io.ReadAll(response.Body)
	return response.StatusCode, string(reply), err
}

// expect checks the status of a request, and returns the response's body. It retries only while
// the node is unavailable, so a stale read fails the test.
func (p *process) expect(method, path, body string, want int) string {
	p.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		status, text, err := p.call(method, path, body)
		if err == nil && status != http.StatusServiceUnavailable || time.Now().After(deadline) {
			require.NoError(p.t, err)
			require.Equal(p.t, want, status, "%s %.100s on %s: %.200s", method, path, p.name, text)
			return text
		}
	}
}

func eventually(t *testing.T, f func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, f, time.Minute, 20*time.Millisecond)
}
