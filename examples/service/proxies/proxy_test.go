//go:build linux

package proxies

import (
	"fmt"
	"net"
	"testing"

	"github.com/distkit/distkit/examples/service/internal/servertest"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/stretchr/testify/require"
)

// A proxy starts a reverse proxy for the upstream URL, and returns the address that it will listen on.
// The proxy trusts the senders in the trusted range, which can be empty.
type proxy func(t *testing.T, upstream, trusted string) (addr string)

var proxies = map[string]proxy{"caddy": startCaddy, "traefik": startTraefik}

func startCaddy(t *testing.T, upstream, trusted string) (addr string) {
	addr = servertest.UnusedAddr(t)
	host, port, err := net.SplitHostPort(addr)
	require.NoError(t, err)
	setting := ""
	if trusted != "" {
		setting = "trusted_proxies static " + trusted
	}
	config := servertest.WriteFile(t, "Caddyfile", fmt.Sprintf(`{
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
	servertest.Run(t, t.Output(), exectest.LookPath(t, "caddy"), "run", "--config", config)
	return addr
}

func startTraefik(t *testing.T, upstream, trusted string) (addr string) {
	addr = servertest.UnusedAddr(t)
	routes := servertest.WriteFile(t, "routes.yml", fmt.Sprintf(`
http:
  routers:
    all: {rule: 'PathPrefix("/")', service: upstream}
  services:
    upstream: {loadBalancer: {servers: [{url: %q}]}}
`, upstream))
	config := servertest.WriteFile(t, "traefik.yml", fmt.Sprintf(`
global: {checkNewVersion: false, sendAnonymousUsage: false}
providers:
  file: {filename: %q, watch: false}
entryPoints:
  web:
    address: %q
    forwardedHeaders:
      trustedIPs: [%s]
`, routes, addr, trusted))
	servertest.Run(t, t.Output(), exectest.LookPath(t, "traefik"), "--configFile", config)
	return addr
}
