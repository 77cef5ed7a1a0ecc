// Command gateway is a reverse proxy that limits the requests of each client, account and
// endpoint. The limits are in a file of rules, which it reads again after a change. It
// checks the health of its backends and uses those that are up.
//
// Without flags it starts backends and clients of its own. Look at who gets status 429, and
// at where requests go when a backend fails.
//
//	go run ./examples/gateway
//	go run ./examples/gateway -backend http://localhost:9001 -backend http://localhost:9002,weight=2 -balance weighted -rules rules.json
//
// internal/gateway/rule.go describes the file of rules, with an example.
// examples/gateway/redis has the same gateway with limits that several processes share.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/distkit/distkit/examples/gateway/internal/gateway"
	"github.com/distkit/distkit/examples/internal/cli"
)

func main() {
	cli.Exit("gateway", run(os.Args[1:], os.Stdin, os.Stdout))
}

func run(args []string, _ io.Reader, out io.Writer) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return gateway.Program{}.Run(ctx, args, out)
}
