// Command store runs one node of a replicated key-value store, in which the last write wins.
// Start three or more:
//
//	export CLUSTER_SECRET=$(openssl rand -hex 16)
//	go build ./examples/store
//	./store -name a -listen 127.0.0.1:8001 -seeds 127.0.0.1:8002,127.0.0.1:8003 &
//	./store -name b -listen 127.0.0.1:8002 -seeds 127.0.0.1:8001,127.0.0.1:8003 &
//	./store -name c -listen 127.0.0.1:8003 -seeds 127.0.0.1:8001,127.0.0.1:8002 &
//
// Any node serves any key:
//
//	curl -X PUT --data-binary blue 127.0.0.1:8001/keys/color
//	curl 127.0.0.1:8002/keys/color
//	curl -X DELETE 127.0.0.1:8003/keys/color
//
// Any node also runs the operator's commands, which take a few minutes. Run one at a time:
//
//	curl -X POST 127.0.0.1:8001/admin/repair    # before and after you add a node or replace a disk
//	curl -X POST 127.0.0.1:8001/admin/retire/d  # after you stop d for good; three nodes must remain
//
// To restore a node's directory from a backup, create the file "refilling" in it before you start the node.
// For the full procedures, see https://github.com/distkit/distkit/blob/main/docs/quorum.md#operate-a-store.
// DELETE leaves a small tombstone, which this program keeps forever.
//
// The nodes authenticate each other, but not their clients, so keep /keys and /admin on a trusted network.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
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
	c, err := loadConfig()
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, c); err != nil {
		log.Fatal(err)
	}
}

func loadConfig() (config, error) {
	var c config
	flag.StringVar(&c.name, "name", "", "this node's permanent name (required)")
	flag.StringVar(&c.listen, "listen", "127.0.0.1:8001", "address to listen on, and at which the other nodes reach this one")
	flag.StringVar(&c.dir, "dir", "", `data directory (default "store-NAME")`)
	flag.DurationVar(&c.interval, "interval", time.Minute, "time between repairs")
	seeds := flag.String("seeds", "", "comma-separated `addresses` of a few other nodes (required)")
	flag.Parse()
	if c.name == "" || *seeds == "" {
		return config{}, errors.New("-name and -seeds are required; see -h")
	}

	c.dir = cmp.Or(c.dir, "store-"+c.name)
	for seed := range strings.SplitSeq(*seeds, ",") {
		c.seeds = append(c.seeds, gossipURL(seed))
	}
	var err error
	if c.secret, err = distkit.ParseSecret(os.Getenv("CLUSTER_SECRET")); err != nil {
		return config{}, fmt.Errorf("CLUSTER_SECRET: %w", err)
	}
	return c, nil
}
