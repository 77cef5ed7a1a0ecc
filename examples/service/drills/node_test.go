//go:build linux

package drills

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/distkit/distkit/quorum/httpgossip"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
)

const replicas, readQuorum, writeQuorum = 3, 2, 2

// runNode runs a member of a replicated store, which is both a replica and a coordinator.
func runNode(c config) {
	ctx := context.Background()
	clusterSecret := must(distkit.ParseSecret(secret + "81884c7d659a2feaa0c55ad015"))
	live := ring.NewLive(nil)
	merge := func(a, b []byte) ([]byte, error) { return newer(a, b), nil }
	rows := must(httpquorum.NewIndexedStore(ctx, openTable(ctx, c.DSN, c.Name), live, merge))
	replica := must(httpquorum.NewHandler(c.Name, rows, nil, httpquorum.WithSecret(clusterSecret),
		httpquorum.WithAntiEntropy(rows, live, replicas, filepath.Join(c.Dir, "carts.refilling"))))

	members := must(gossip.New(c.Name))
	gossiper := must(httpgossip.New(members, c.URL+"/gossip", []string{withCredentials(c.Seed + "/gossip")},
		httpgossip.WithSecret(clusterSecret), httpgossip.WithStateFile(filepath.Join(c.Dir, "members")), httpgossip.WithRing(live)))
	check(members.Join(c.Name, 1, ""))

	http.Handle("/replica", replica)
	http.Handle("/gossip", gossiper)
	http.HandleFunc("/settled", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, replica.Settled()) })
	listener := must(net.Listen("tcp", c.Addr))
	go func() { check(http.Serve(listener, nil)) }()
	must(gossiper.Start(ctx))

	client := must(httpquorum.NewClient(func(node string) string {
		return withCredentials(strings.TrimSuffix(members.State(node).Address, "/gossip") + "/replica")
	}, httpquorum.WithSecret(clusterSecret)))
	serveKeys(must(quorum.New(replicas, readQuorum, writeQuorum, quorum.WithHealth(members.Up))), client, live)
	http.HandleFunc("/members", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, live.Load().Len()) })
	http.HandleFunc("POST /repair", func(w http.ResponseWriter, r *http.Request) {
		respond(w, "", httpquorum.AwaitRepair(r.Context(), client, live, r.FormValue("stopped")))
	})
	http.HandleFunc("POST /remove/{member}", func(w http.ResponseWriter, r *http.Request) {
		respond(w, "", members.Remove(r.PathValue("member")))
	})
	check(httpquorum.AntiEntropy(ctx, client, replica, time.Duration(c.RepairSeconds)*time.Second))
}

// serveKeys serves quorum reads and writes. An absent key reads as an empty body.
func serveKeys(c *quorum.Coordinator, client *httpquorum.Client, live *ring.Live) {
	http.HandleFunc("GET /keys/{key}", func(w http.ResponseWriter, r *http.Request) {
		key := r.PathValue("key")
		result, err := quorum.Read(r.Context(), c, live.Load().AppendOwnersString(nil, key, replicas), client.Read(key, newer))
		respond(w, string(result.Value), err)
	})
	// With ?drop=i, the write never reaches the owner with index i.
	http.HandleFunc("PUT /keys/{key}", func(w http.ResponseWriter, r *http.Request) {
		key := r.PathValue("key")
		owners := live.Load().AppendOwnersString(nil, key, replicas)
		op := client.Write(key, must(io.ReadAll(r.Body)))
		if i, err := strconv.Atoi(r.URL.Query().Get("drop")); err == nil && i < len(owners) {
			send := op.Call
			op.Call = func(ctx context.Context, t quorum.Target) error {
				if t.Node == owners[i] {
					return errors.New("dropped")
				}
				return send(ctx, t)
			}
		}
		_, err := quorum.Write(r.Context(), c, owners, op)
		respond(w, "", err)
	})
}

func respond(w http.ResponseWriter, body string, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprint(w, body)
}

func withCredentials(url string) string {
	return strings.Replace(url, "://", "://user:"+secret+"@", 1) + "?token=" + secret
}
