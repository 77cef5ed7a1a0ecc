package main

import (
	"net"
	"net/http"
	"os"
	"time"

	"github.com/distkit/distkit/examples/internal/node"
)

// Platform provides sockets, disks, clocks and random numbers to a cluster. The program uses
// real ones. The simulation in the tests replaces them by its own, which are controlled by a
// seed.
type Platform struct {
	node.Platform
	// Listen opens a socket at addr. It is nil in the simulation, whose Transport finds nodes
	// by their names.
	Listen    func(addr string) (net.Listener, error)
	Transport http.RoundTripper
	Remove    func(dir string) error // removes the data of a node
}

// maxConns limits the connections to one node. The clients and the nodes share them, so it is far
// above the largest -clients: the clients must not take those that the calls to replicas need.
const maxConns = 4096

func realPlatform() Platform {
	return Platform{
		Listen: func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) },
		Transport: &http.Transport{
			MaxConnsPerHost:     maxConns,
			MaxIdleConnsPerHost: 64,
			IdleConnTimeout:     30 * time.Second,
			DisableCompression:  true,
		},
		Remove: os.RemoveAll,
	}
}
