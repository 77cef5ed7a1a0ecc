// Tutorial runs one step of docs/tutorial.md, for readers who would rather watch than type. It
// starts the service instances and an embedded Redis in one process, sends requests and prints the
// results.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"os/signal"

	"github.com/alicebob/miniredis/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/redis/go-redis/v9"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	status := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(status)
}

type options struct {
	step, instances int
	outage, stay    bool
}

// run returns the exit status.
func run(ctx context.Context, args []string, out, stderr io.Writer) int {
	var o options
	flags := flag.NewFlagSet("tutorial", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.IntVar(&o.step, "step", 0, "step of docs/tutorial.md to run, 0 to 5")
	flags.IntVar(&o.instances, "instances", 1, "number of service instances, 1 to 10")
	flags.BoolVar(&o.outage, "outage", false, "stop Redis before sending requests")
	flags.BoolVar(&o.stay, "stay", false, "print the addresses and keep serving until Ctrl-C")
	switch err := flags.Parse(args); {
	case err == flag.ErrHelp:
		return 0
	case err != nil:
		return 2
	}

	if err := o.validate(flags.Args()); err != nil {
		fmt.Fprintln(stderr, "tutorial:", err)
		return 2
	}
	if err := o.runStep(ctx, out); err != nil {
		fmt.Fprintln(stderr, "tutorial:", err)
		return 1
	}
	return 0
}

func (o options) validate(rest []string) error {
	switch {
	case len(rest) > 0:
		return fmt.Errorf("argument is %q, want only flags, such as -step 1", rest[0])
	case o.step < 0 || o.step >= len(steps):
		return fmt.Errorf("-step is %d, want 0 to %d", o.step, len(steps)-1)
	case o.instances < 1 || o.instances > 10:
		return fmt.Errorf("-instances is %d, want 1 to 10", o.instances)
	}
	return nil
}

// discardLogger silences go-redis, which would log every failed dial.
type discardLogger struct{}

func (discardLogger) Printf(context.Context, string, ...any) {}

func init() { redis.SetLogger(discardLogger{}) }

func (o options) runStep(ctx context.Context, out io.Writer) error {
	store, err := miniredis.Run()
	if err != nil {
		return err
	}
	defer store.Close()
	db := new(database)
	db.rows.Store("tea", "$4")

	var urls, adminURLs balancer
	for range o.instances {
		// Failing fast keeps an -outage run shorter than the cache's two-second staleness bound.
		client := redis.NewClient(&redis.Options{Addr: store.Addr(), ContextTimeoutEnabled: true, DialerRetries: 1})
		defer client.Close()
		registry := prometheus.NewRegistry()
		handler, err := steps[o.step](db, client, registry)
		if err != nil {
			return err
		}
		server := httptest.NewServer(handler)
		defer server.Close()
		urls = append(urls, server.URL)
		admin := httptest.NewServer(promhttp.HandlerFor(registry, promhttp.HandlerOpts{})) // not on the customers' port
		defer admin.Close()
		adminURLs = append(adminURLs, admin.URL)
	}
	if o.outage {
		store.Close()
	}

	if err := o.report(ctx, out, urls, adminURLs, db); err != nil || !o.stay {
		return err
	}
	for _, url := range urls {
		fmt.Fprintf(out, "curl -i -H 'Account: eve' %s/prices/tea\n", url)
	}
	if o.step == len(steps)-1 {
		for _, url := range adminURLs {
			fmt.Fprintf(out, "curl %s/metrics\n", url)
		}
	}
	<-ctx.Done()
	return nil
}
