// Command store runs one node of a replicated key-value store, in which the last write wins.
// Build it in this directory, and start three or more nodes:
//
//	go build -o store .
//	export CLUSTER_SECRET=$(openssl rand -hex 16)
//	./store -name a -listen 127.0.0.1:8001 -seeds 127.0.0.1:8002,127.0.0.1:8003 &
//	./store -name b -listen 127.0.0.1:8002 -seeds 127.0.0.1:8001,127.0.0.1:8003 &
//	./store -name c -listen 127.0.0.1:8003 -seeds 127.0.0.1:8001,127.0.0.1:8002 &
//
// Any node serves any key. Requests can fail in the first few seconds, while the nodes find each other:
//
//	curl --retry 5 --retry-connrefused -X PUT --data-binary blue 127.0.0.1:8001/keys/color
//	curl --retry 5 127.0.0.1:8002/keys/color
//	curl --retry 5 -X DELETE 127.0.0.1:8003/keys/color
//
// Any node also runs the operator's commands, which take a few minutes. Run one at a time, and wait for
// repair before any planned change:
//
//	curl -X POST 127.0.0.1:8001/admin/repair
//
// To add a node, or replace a dead one under its name, start it empty. Then wait for repair on that node,
// which ensures that it is in the ring:
//
//	./store -name d -listen 127.0.0.1:8004 -seeds 127.0.0.1:8001,127.0.0.1:8002 &
//	curl --retry 5 --retry-connrefused -X POST 127.0.0.1:8004/admin/repair
//
// To retire a node, first stop it for good. Three nodes must remain. If the command is interrupted, repeat it,
// and if it reports that the node is no longer in the ring, wait for repair instead:
//
//	kill $! # stops d
//	curl -X POST 127.0.0.1:8001/admin/retire/d
//
// To restore a node's directory from a backup, create the file "refilling" in it before you start the node.
// For the full procedures, see https://github.com/distkit/distkit/blob/main/docs/quorum.md#operate-a-store.
//
// Keep the hosts' clocks synchronized. A write through a node whose clock is behind, as it is for ten seconds after
// its VM resumes, can lose to an earlier write that the node has not seen.
// DELETE leaves a small tombstone, which this program keeps forever.
// The nodes authenticate each other, but not their clients, so keep /keys and /admin on a trusted network.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/distkit/distkit"
)

type config struct {
	name     string
	listen   string
	dir      string
	seeds    []string // gossip URLs
	interval time.Duration
	secret   distkit.SecretKey
}

func main() {
	c, err := loadConfig(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, c); err != nil {
		log.Fatal(err)
	}
}

// loadConfig checks every setting, because a node that has joined stays a member even if it then fails.
func loadConfig(args []string) (config, error) {
	var c config
	flags := flag.NewFlagSet("store", flag.ExitOnError)
	flags.StringVar(&c.name, "name", "", "this node's permanent name (required)")
	flags.StringVar(&c.listen, "listen", "127.0.0.1:8001", "`address` to listen on, and at which the other nodes reach this one")
	flags.StringVar(&c.dir, "dir", "", `data directory (default "store-NAME")`)
	flags.DurationVar(&c.interval, "interval", time.Minute, "time between repairs")
	seeds := flags.String("seeds", "", "comma-separated `addresses` of a few other nodes (required)")
	flags.Parse(args) // exits on an error
	switch {
	case flags.NArg() > 0:
		return config{}, fmt.Errorf("unexpected argument %q; see -h", flags.Arg(0))
	case c.name == "" || *seeds == "":
		return config{}, errors.New("-name and -seeds are required; see -h")
	case !isDialable(c.listen):
		return config{}, fmt.Errorf("-listen is %q, want a host:port that the other nodes can reach", c.listen)
	case c.interval <= 0:
		return config{}, fmt.Errorf("-interval is %v, want a positive duration", c.interval)
	}

	c.dir = cmp.Or(c.dir, "store-"+c.name)
	for seed := range strings.SplitSeq(*seeds, ",") {
		if !isDialable(seed) {
			return config{}, fmt.Errorf("-seeds has %q, want host:port", seed)
		}
		c.seeds = append(c.seeds, gossipURL(seed))
	}
	var err error
	if c.secret, err = distkit.ParseSecret(os.Getenv("CLUSTER_SECRET")); err != nil {
		return config{}, fmt.Errorf("CLUSTER_SECRET: %w", err)
	}
	return c, nil
}

// isDialable reports whether address has a specific host and port, unlike ":8001" or "0.0.0.0:8001".
func isDialable(address string) bool {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || net.ParseIP(host).IsUnspecified() {
		return false
	}
	number, err := strconv.ParseUint(port, 10, 16)
	return err == nil && number > 0
}
