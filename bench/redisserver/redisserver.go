// Package redisserver runs one redis-server, shared by all benchmarks in the process.
package redisserver

import (
	"os"
	"sync"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
)

// Installed reports whether redis-server is installed.
func Installed() bool {
	_, err := exectest.RedisPath()
	return err == nil
}

// Address returns the server's address. The first call starts the server, which runs until this
// process exits.
func Address() string { return server().Addr }

var server = sync.OnceValue(func() *exectest.Redis {
	dir := bar.Must(os.MkdirTemp("", "redis"))
	defer os.Remove(dir) // the server writes no files
	return bar.Must(exectest.NewRedis(dir))
})
