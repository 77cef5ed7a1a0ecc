package compat

import (
	"fmt"

	"github.com/distkit/distkit/ring"
)

// Release 4eb3192 added ring presets.
func init() {
	for name, preset := range map[string]ring.Option{
		"libmemcached":  ring.WithLibmemcached(),
		"twemproxy":     ring.WithTwemproxy(""),
		"twemproxy-md5": ring.WithTwemproxy("md5"),
		"nginx":         ring.WithNginx(),
	} {
		newRing := func() *ring.Ring { return must(ring.New(cacheServers(5), preset)) }
		laterSubjects = append(laterSubjects, func() []subject {
			return []subject{value("ring/ring-"+name, newRing, zero, queryRing).encoded()}
		})
		laterGroups["ring/preset-"+name] = func(out *queryResults) {
			r := must(ring.New(cacheServers(30), preset))
			queryRingValues(out, r)
			queryRingValues(out, must(r.Remove(r.Node(0).ID)))
		}
	}
}

// cacheServers returns n nodes with varying weights. Half of them use the default memcached port,
// which libmemcached omits when hashing a node name.
func cacheServers(n int) []ring.Node {
	nodes := make([]ring.Node, n)
	for i := range nodes {
		nodes[i] = ring.Node{ID: fmt.Sprintf("10.0.0.%d:%d", i+1, 11211+i%2), Weight: float64(1 + i%3)}
	}
	return nodes
}
