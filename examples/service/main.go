// Service is an HTTP and gRPC API with per-customer rate limits in Redis, a coherent cache in front
// of its database, a distinct-customer count and Prometheus metrics.
//
//	go -C examples/service run .
//
// The demo starts three instances, sends them traffic, takes Redis and then the database offline,
// and prints the results. The files to copy are service.go, http.go, grpc.go, ticker.go,
// customers.go, metrics.go and alerts.yml; the rest drive the demo.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

func main() {
	installed, _ := exec.LookPath("redis-server")
	program := flag.String("redis-server", installed, "Redis server `program` to start; empty uses the embedded miniredis")
	stay := flag.Bool("stay", false, "keep serving after the demo until interrupted")
	flag.Parse()
	if flag.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "service: arguments are %q, want only flags\n", flag.Args())
		os.Exit(2)
	}
	logging.Disable() // go-redis would log every failed dial
	fmt.Fprintln(os.Stderr, "service: using demo data (built-in customers and prices); pass -stay to send your own requests")

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	d := demo{out: os.Stdout, program: *program, timeout: 500 * time.Millisecond, stay: *stay}
	if err := d.run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "service:", err)
		os.Exit(1)
	}
}

// demo holds the demo's settings and the servers it starts.
type demo struct {
	out     io.Writer
	program string        // Redis server executable, or "" for miniredis
	timeout time.Duration // Redis call timeout
	stay    bool          // keep serving after the demo

	redis     string // Redis address
	stopRedis func()
	db        database
	fleet     fleet
}

func (d *demo) printf(format string, args ...any) { fmt.Fprintf(d.out, format+"\n", args...) }

// run starts Redis and the instances, and runs the scenario. The instances share only Redis and the
// database, so they behave like separate processes.
func (d *demo) run(ctx context.Context) (err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	defer func() {
		if cause := context.Cause(ctx); errors.Is(cause, errServe) {
			err = cause
		}
	}()

	d.redis, err = freeAddress()
	if err != nil {
		return err
	}
	d.stopRedis, err = startRedis(ctx, d.program, d.redis)
	if err != nil {
		return err
	}
	defer func() { d.stopRedis() }()
	d.printf("%s is listening on %s.", cmp.Or(d.program, "miniredis"), d.redis)

	d.db.rows.Store("tea", "$4")
	plans := map[string]string{"ann": "free", "bob": "pro", "eve": "free", "joe": "free", "kim": "free", "sue": "free"}
	names := []string{"a", "b", "c"}
	for _, name := range names {
		s, failed := newService(config{name: name, instances: len(names), redis: d.redis, timeout: d.timeout, db: &d.db, plans: plans})
		if failed != nil {
			return failed
		}
		defer func() {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			err = errors.Join(err, s.close(ctx))
		}()
		i, failed := listen(s, func(err error) { fail(fmt.Errorf("%w: %w", errServe, err)) })
		if failed != nil {
			return failed
		}
		defer i.conn.Close()
		d.fleet = append(d.fleet, i)
		d.printf("Instance %s serves %s, gRPC at %s, and %s/metrics.", name, i.url, i.conn.Target(), i.adminURL)
	}
	if err := d.runScenario(ctx); err != nil || !d.stay {
		return err
	}
	d.printf("\nTry: curl -i -H 'API-Key: bob' %s/prices/tea", d.fleet[0].url)
	<-ctx.Done()
	return nil
}

var errServe = errors.New("an instance has stopped serving")

// listen serves s on three free ports and returns a client for it. It calls fail if s stops serving
// before it is closed.
func listen(s *service, fail func(error)) (instance, error) {
	web, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return instance{}, err
	}
	rpc, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return instance{}, errors.Join(err, web.Close())
	}
	admin, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return instance{}, errors.Join(err, web.Close(), rpc.Close())
	}
	go func() {
		if err := s.serve(web, rpc, admin); err != nil {
			fail(err)
		}
	}()
	conn, err := grpc.NewClient(rpc.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	return instance{"http://" + web.Addr().String(), "http://" + admin.Addr().String(), conn}, err
}
