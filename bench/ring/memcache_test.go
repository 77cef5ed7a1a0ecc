package ring_test

import (
	"fmt"
	"log"
	"net"

	"github.com/bradfitz/gomemcache/memcache"
	"github.com/distkit/distkit/ring"
)

type selector struct {
	*memcache.ServerList // provides the Each method
	ring                 *ring.Ring
}

func (s selector) PickServer(key string) (net.Addr, error) {
	owner, ok := s.ring.OwnerString(key)
	if !ok {
		return nil, memcache.ErrNoServers
	}
	return net.ResolveTCPAddr("tcp", owner)
}

// This is the gomemcache server selector shown in docs/ring.md.
func Example_gomemcache() {
	servers := []string{"192.0.2.1:11211", "192.0.2.2:11211", "192.0.2.3:11211"}
	r, err := ring.New(ring.Nodes(servers...), ring.WithLibmemcached())
	if err != nil {
		log.Fatal(err)
	}
	s := selector{new(memcache.ServerList), r}
	if err := s.SetServers(servers...); err != nil {
		log.Fatal(err)
	}
	client := memcache.NewFromSelector(s)
	defer client.Close()

	server, err := s.PickServer("key-0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("key-0 is on", server)
	// Output: key-0 is on 192.0.2.3:11211
}
