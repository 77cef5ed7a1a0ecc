package redislru

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/distkit/distkit/lru/redislru/internal/batch"
	"github.com/distkit/distkit/lru/redislru/internal/transport"
	"github.com/redis/go-redis/v9"
)

// This file has the Send functions for shared_store.go and shared_many.go.

// sendSharedReads pipelines a GET and a PTTL per request. If a write comes between them, its invalidation
// drops the result.
func (s sender) sendSharedReads(ctx context.Context, _ *redis.Client, calls [][]*request) {
	requests := slices.Concat(calls...)
	cmds := make([]redis.Cmder, 0, 2*len(requests))
	for _, r := range requests {
		var key any = r.Key // allocates once for both commands
		cmds = append(cmds, redis.NewStringCmd(ctx, "get", key), redis.NewDurationCmd(ctx, time.Millisecond, "pttl", key))
	}
	pipe := s.client.Pipeline()
	_ = pipe.BatchProcess(ctx, cmds...) // queueing cannot fail
	if s.client.Sharded() {
		transport.Exec(ctx, pipe)
	} else {
		transport.ExecOnMaster(ctx, pipe, requests[0].Key)
	}

	for i, r := range requests {
		get, ttl := cmds[2*i].(*redis.StringCmd), cmds[2*i+1].(*redis.DurationCmd)
		stored, err := get.Bytes()
		r.Payload.missing = errors.Is(err, redis.Nil)
		if r.Payload.missing {
			continue
		}
		r.Err = cmp.Or(err, ttl.Err())
		if r.Err == nil {
			r.Payload.reply = stored
			r.Payload.ttl = ttl.Val()
			r.ReplySize.Observe(len(stored))
		}
	}
}

// atMostOnce is a command that go-redis does not resend after a lost reply. A second SET could undo another
// process's Delete, and still report success.
type atMostOnce struct{ *redis.Cmd }

func (atMostOnce) NoRetry() bool { return true }

// sendSharedWrites pipelines each request's args as a command, and then their invalidations, with one script
// call per log. It leaves a failed invalidation to the caller, even if Redis only lacks the script.
func (s sender) sendSharedWrites(ctx context.Context, _ *redis.Client, calls [][]*request) {
	requests := slices.Concat(calls...)
	pipe := s.client.Pipeline()
	writes := make([]*redis.Cmd, len(requests))
	byLog := map[string][]*request{}
	for i, r := range requests {
		writes[i] = redis.NewCmd(ctx, r.Payload.args...)
		_ = pipe.Process(ctx, atMostOnce{writes[i]}) // queueing cannot fail
		if invalidation := r.Payload.invalidation; invalidation != nil {
			byLog[invalidation.Key] = append(byLog[invalidation.Key], invalidation)
		}
	}
	appends := map[string]*redis.Cmd{}
	for log, invalidations := range byLog {
		call := appendCall(invalidations)
		appends[log] = appendScript.EvalSha(ctx, pipe, call.keys, call.args...)
	}
	transport.Exec(ctx, pipe)

	for i, r := range requests {
		r.Err = writes[i].Err()
		r.Payload.result, _ = writes[i].Val().(int64)
	}
	for log, cmd := range appends {
		s.client.DetectCrossSlot(cmd.Err())
		batch.SetErrors(byLog[log], cmd.Err())
	}
}
