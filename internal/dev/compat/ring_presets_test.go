package compat

import (
	"fmt"

	"github.com/distkit/distkit/ring"
)

var presets = map[string]ring.Option{
	"libmemcached":  ring.WithLibmemcached(),
	"twemproxy":     ring.WithTwemproxy(""),
	"twemproxy-md5": ring.WithTwemproxy("md5"),
	"nginx":         ring.WithNginx(),
}

func presetSubjects() []subject {
	envoy := func(nodes []ring.Node) func() *ring.Ring {
		return func() *ring.Ring { return must(ring.New(nodes, ring.WithEnvoyRing(64, 256))) }
	}
	list := []subject{value("ring/ring-envoy-sizes", envoy(weightedNodes), envoy(nil), queryRing).encoded()}
	for name, preset := range presets {
		newRing := func() *ring.Ring { return must(ring.New(cacheServers(5), preset)) }
		list = append(list, value("ring/ring-"+name, newRing, zero, queryRing).encoded())
	}
	return list
}

func presetGroups() map[string]func(out *queryResults) {
	g := map[string]func(out *queryResults){
		"ring/envoy-sizes": func(out *queryResults) {
			for _, n := range []int{3, 40, 200} {
				queryRingValues(out, must(ring.New(members(n, []string{""}, 1, 2, 5), ring.WithEnvoyRing(1024, 4096))))
			}
		},
	}
	for name, preset := range presets {
		g["ring/preset-"+name] = func(out *queryResults) {
			r := must(ring.New(cacheServers(30), preset))
			queryRingValues(out, r)
			queryRingValues(out, must(r.Remove(r.Node(0).ID)))
		}
	}
	return g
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
