//go:build linux

package proxies

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// A proxy starts a reverse proxy for the upstream URL, and returns the address that it will listen on.
// The proxy trusts the senders in the trusted range, which can be empty.
type proxy func(t *testing.T, upstream, trusted string) (addr string)

var proxies = map[string]proxy{"caddy": startCaddy, "traefik": startTraefik}

func startCaddy(t *testing.T, upstream, trusted string) (addr string) {
	addr = unusedAddr(t)
	host, port, err := net.SplitHostPort(addr)
	require.NoError(t, err)
	setting := ""
	if trusted != "" {
		setting = "trusted_proxies static " + trusted
	}
	config := writeFile(t, "Caddyfile", fmt.Sprintf(`{
	admin off
	auto_https off
	persist_config off
	servers {
		protocols h1 h2 h2c
		%s
	}
}
http://:%s {
	bind %s
	reverse_proxy %s {
		header_up -Expect
	}
}
`, setting, port, host, upstream))
	run(t, "caddy", "run", "--config", config)
	return addr
}

func startTraefik(t *testing.T, upstream, trusted string) (addr string) {
	addr = unusedAddr(t)
	routes := writeFile(t, "routes.yml", fmt.Sprintf(`
http:
  routers:
    all: {rule: 'PathPrefix("/")', service: upstream}
  services:
    upstream: {loadBalancer: {servers: [{url: %q}]}}
`, upstream))
	config := writeFile(t, "traefik.yml", fmt.Sprintf(`
global: {checkNewVersion: false, sendAnonymousUsage: false}
providers:
  file: {filename: %q, watch: false}
entryPoints:
  web:
    address: %q
    forwardedHeaders:
      trustedIPs: [%s]
`, routes, addr, trusted))
	run(t, "traefik", "--configFile", config)
	return addr
}

// unusedAddr returns a free port on a random loopback address, where no other test is likely to take it.
func unusedAddr(t *testing.T) string {
	l, err := net.Listen("tcp", fmt.Sprintf("127.1.%d.%d:0", rand.N(256), 1+rand.N(254)))
	require.NoError(t, err)
	defer l.Close()
	return l.Addr().String()
}

func writeFile(t *testing.T, name, text string) (path string) {
	path = filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// run runs a program until the test ends. If the program is not in PATH, the test is skipped unless
// SERVICE_PROXIES is set to "required".
func run(t *testing.T, name string, args ...string) {
	program, err := exec.LookPath(name)
	if err != nil && os.Getenv("SERVICE_PROXIES") != "required" {
		t.Skip("requires a proxy: ", err)
	}
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = []string{"HOME=" + t.TempDir()} // hides the user's configuration and proxy settings
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // in case the test panics
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // reports that the program was killed
}
