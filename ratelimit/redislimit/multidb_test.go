//go:build multidb

// MultiDBClient requires go-redis 9.24, so only the newest stage of .ci/run sets this file's tag.

package redislimit_test

import (
	"testing"

	"github.com/redis/go-redis/v9"
)

func TestChargedOnceWithMultiDB(t *testing.T) {
	checkChargedOnce(t, func(addr string) redis.UniversalClient {
		options := &redis.MultiDBOptions{Clients: []redis.MultiDBClientConfig{{Options: &redis.Options{Addr: addr}}}}
		return must[*redis.MultiDBClient](t)(redis.NewMultiDBClient(ctx, options))
	})
}
