package redislimit

import (
	"context"
	"errors"
	"io"
	"net"

	"github.com/redis/go-redis/v9"
)

// nodeClient returns the client that owns the connection pools for key's node, or nil if it is
// unknown. It also returns nil for a cluster, where a demoted node redirects clients to the new
// primary.
func (e *scriptEngine) nodeClient(key string) pooled {
	if e.shards != nil {
		if shard, down := e.shards.locate(key); shard != nil && !down {
			return shard
		}
		return nil
	}
	if _, ok := e.client.(cluster); ok {
		return nil
	}
	c, _ := e.client.(pooled)
	return c
}

// idleConns returns the number of idle connections in the pool that node uses for pipelines, or for
// single commands.
func idleConns(node pooled, pipelined bool) int {
	switch stats := node.PoolStats(); {
	case stats == nil:
		return 0
	case pipelined && stats.PipelineStats != nil:
		return int(stats.PipelineStats.IdleConns)
	default:
		return int(stats.IdleConns)
	}
}

// discardClosed pings node, which may be nil, until it finds a live connection or runs out of idle
// ones. go-redis notices that the server has closed an idle TLS connection only by using it, so each
// one would otherwise fail a round trip or a circuit breaker probe. Resending the failed command
// instead would be unsafe, because it may have run.
func discardClosed(ctx context.Context, node pooled, pipelined bool) {
	c, ok := node.(pinger)
	if !ok {
		return
	}
	// Recount after each ping, because concurrent calls discard connections too, and a ping on an
	// empty pool would dial.
	for left := idleConns(node, pipelined); left > 0; left = min(left-1, idleConns(node, pipelined)) {
		if !isClosedByPeer(ping(ctx, c, pipelined)) {
			return
		}
	}
}

// pinger is a client that can send a pingCmd through either of its connection pools.
type pinger interface {
	processor
	pipeliner
}

// pingCmd is a PING that uses exactly one connection.
type pingCmd struct{ *redis.Cmd }

// NoRetry disables go-redis retries, and their backoff, for the command.
func (pingCmd) NoRetry() bool { return true }

// ping sends one PING, in a pipeline or as a single command.
func ping(ctx context.Context, c pinger, pipelined bool) error {
	cmd := pingCmd{redis.NewCmd(ctx, "ping")}
	if !pipelined {
		return c.Process(ctx, cmd)
	}
	_, err := c.Pipelined(ctx, func(pipe redis.Pipeliner) error { return pipe.Process(ctx, cmd) })
	return err
}

// isClosedByPeer reports whether err came from using a connection that the server had closed.
func isClosedByPeer(err error) bool {
	if netErr, ok := errors.AsType[*net.OpError](err); ok {
		return netErr.Op != "dial" && !netErr.Timeout()
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}
