// Replica runs one node of a store in which every node owns every key. It compiles with the latest release and with
// the current code, together with one of the files that define openStore.
//
// It prints its URL, and reads the members' names and URLs as JSON. It exits when its input ends.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
)

type store interface {
	httpquorum.Store
	httpquorum.Index
}

func main() {
	name, marker := flag.String("name", "", "the node's name"), flag.String("marker", "", "the marker's path")
	empty := flag.Bool("empty", false, "start with no rows")
	address := flag.String("listen", "127.0.0.1:0", "the node's address")
	flag.Parse()
	listener := must(net.Listen("tcp", *address))
	fmt.Printf("http://%s\n", listener.Addr())
	var urls map[string]string
	check(json.NewDecoder(os.Stdin).Decode(&urls))

	ctx := context.Background()
	live := ring.NewLive(must(ring.New(ring.Nodes(slices.Collect(maps.Keys(urls))...))))
	rows := openStore(live)
	if !*empty {
		check(rows.Put(ctx, "first", []byte("1")))
	}
	handler := must(httpquorum.NewHandler(*name, rows, nil, httpquorum.WithoutAuthentication(), httpquorum.WithAntiEntropy(rows, live, len(urls), *marker)))
	client := must(httpquorum.NewClient(func(node string) string { return urls[node] }, httpquorum.WithoutAuthentication()))
	go func() { check(http.Serve(listener, handler)) }()
	go func() { check(httpquorum.AntiEntropy(ctx, client, handler, 200*time.Millisecond)) }()
	must(io.Copy(io.Discard, os.Stdin))
}

func greater(a, b []byte) []byte { return []byte(max(string(a), string(b))) }

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
