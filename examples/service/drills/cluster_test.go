//go:build linux

package drills

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/service/internal/servertest"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// nodeNames lists the three initial nodes, of which the first is the seed, and one that can be added.
var nodeNames = []string{"a", "b", "c", "d"}

// cluster is a replicated store whose nodes have one table each.
type cluster struct {
	t     *testing.T
	dsns  map[string]string
	addrs map[string]string
	nginx string // if set, the address through which all requests to the nodes go
	nodes map[string]*process

	repairSeconds int // the anti-entropy interval of the nodes that start later
}

// newCluster returns a cluster with no running nodes, and all its tables in db.
func newCluster(t *testing.T, db *servertest.Postgres) *cluster {
	c := &cluster{t: t, dsns: map[string]string{}, addrs: map[string]string{}, nodes: map[string]*process{}}
	// With this interval, only a start or a ring change repairs a row, so a routine round cannot hide a bad refill.
	c.repairSeconds = 3600
	for _, name := range nodeNames {
		c.dsns[name] = db.DSN()
		c.addrs[name] = servertest.UnusedAddr(t)
	}
	return c
}

// startNginx puts nginx, with its default limits, in front of the nodes that start later.
func (c *cluster) startNginx() {
	c.nginx = servertest.UnusedAddr(c.t)
	var locations strings.Builder
	for name, addr := range c.addrs {
		fmt.Fprintf(&locations, "location /%s/ { proxy_pass http://%s/; }\n", name, addr)
	}
	config := servertest.WriteFile(c.t, "nginx.conf", fmt.Sprintf(`daemon off; master_process off; pid pid; error_log stderr crit; events {}
http {
	access_log off;
	client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
	server { listen %s; location = / { return 200; } %s }
}`, c.nginx, &locations))
	servertest.Run(c.t, c.t.Output(), exectest.LookPath(c.t, "nginx"), "-p", c.t.TempDir(), "-c", config, "-e", "stderr")
	awaitBody(c.t, "http://"+c.nginx, "")
}

func (c *cluster) url(name string) string {
	if c.nginx != "" {
		return "http://" + c.nginx + "/" + name
	}
	return "http://" + c.addrs[name]
}

// start starts each node with an empty directory, and waits until every node's ring has all the members.
func (c *cluster) start(names ...string) {
	for _, name := range names {
		c.nodes[name] = startProgram(c.t, "node", config{
			Addr: c.addrs[name], DSN: c.dsns[name], Name: name, URL: c.url(name), Seed: c.url(nodeNames[0]), Dir: c.t.TempDir(),
			RepairSeconds: c.repairSeconds,
		})
		awaitBody(c.t, c.url(name)+"/members", strconv.Itoa(len(c.nodes)))
	}
	for name := range c.nodes {
		awaitBody(c.t, c.url(name)+"/members", strconv.Itoa(len(c.nodes)))
	}
}

func (c *cluster) awaitSettled() {
	for name := range c.nodes {
		awaitBody(c.t, c.url(name)+"/settled", "true")
	}
}

// operate runs an operator's command on the seed. It bypasses nginx, which would time out after a minute.
func (c *cluster) operate(path string) error {
	_, err := callWithin(c.t.Context(), 10*time.Minute, "POST", "http://"+c.addrs[nodeNames[0]]+path, "")
	return err
}

func awaitBody(t *testing.T, url, want string) {
	t.Helper()
	await(t, 0, func(collect *assert.CollectT) {
		got, err := call(t.Context(), "GET", url, "")
		require.NoError(collect, err, url)
		require.Equal(collect, want, got, url)
	})
}
