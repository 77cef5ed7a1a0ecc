package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"

	"github.com/alicebob/miniredis/v2"
	"github.com/distkit/distkit/lru"
)

// database is an in-memory stand-in for a real database. It implements lru.Store.
// A real store must honor context cancellation.
type database struct {
	rows  sync.Map
	reads atomic.Int64
	down  atomic.Bool
}

var errDown = errors.New("the database is down")

func (d *database) Load(_ context.Context, product string) (string, error) {
	if d.down.Load() {
		return "", errDown
	}
	d.reads.Add(1)
	if price, ok := d.rows.Load(product); ok {
		return price.(string), nil
	}
	return "", lru.ErrNotFound
}

func (d *database) Save(_ context.Context, product, price string) error {
	if d.down.Load() {
		return errDown
	}
	d.rows.Store(product, price)
	return nil
}

func (d *database) Delete(_ context.Context, product string) error {
	if d.down.Load() {
		return errDown
	}
	d.rows.Delete(product)
	return nil
}

// freeAddress returns an unused address for Redis. The port is below the ephemeral range, so that
// no outgoing connection takes it while the demo restarts Redis.
func freeAddress() (addr string, err error) {
	for range 100 {
		var free net.Listener
		free, err = net.Listen("tcp", fmt.Sprint("127.0.0.1:", 10_000+rand.N(1000)))
		if err == nil {
			return free.Addr().String(), free.Close()
		}
	}
	return "", err
}

// startRedis starts an empty Redis server at addr. It runs program, or miniredis if program is
// empty. Canceling ctx also kills the subprocess.
func startRedis(ctx context.Context, program, addr string) (stop func(), err error) {
	if program == "" {
		m := miniredis.NewMiniRedis()
		return sync.OnceFunc(m.Close), m.StartAddr(addr)
	}
	host, port, _ := net.SplitHostPort(addr)
	dir, err := os.MkdirTemp("", "redis")
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, program, "--bind", host, "--port", port, "--dir", dir, "--save", "", "--maxmemory-policy", "noeviction")
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	stop = sync.OnceFunc(func() {
		cmd.Process.Kill()
		cmd.Wait()
		os.RemoveAll(dir)
	})
	err = await(ctx, fmt.Sprint(program, " to listen at ", addr), func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	})
	if err != nil {
		stop()
	}
	return stop, err
}
