package redislru

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// The invalidations of a cache are the entries of a Redis stream, its log. Unlike Pub/Sub, a
// stream lets a reader prove that it has missed nothing, and catch up after a reconnection.
//
// An entry has the ID epoch-number, and the numbers of an epoch have no gaps. A new epoch
// invalidates all keys on both levels. It begins on request, and whenever the log is missing or
// comes from another server.

const (
	logLength = 10_000 // a reader that falls further behind drops all its values
	logTTL    = 24 * time.Hour
	maxRead   = 1000 // entries in one answer
)

var (
	//go:embed history.lua
	historyLua string
	//go:embed log_read.lua
	readLua string
	//go:embed log_append.lua
	appendLua string

	readScript   = redis.NewScript(historyLua + readLua)
	appendScript = redis.NewScript(appendLua)
)

// position is the ID of an entry.
type position struct{ epoch, number uint64 }

func (p position) String() string {
	return strconv.FormatUint(p.epoch, 10) + "-" + strconv.FormatUint(p.number, 10)
}

// parsePosition returns the zero position, which no entry has, for anything but an ID.
func parsePosition(id any) position {
	text, _ := id.(string)
	left, right, _ := strings.Cut(text, "-")
	epoch, err1 := strconv.ParseUint(left, 10, 64)
	number, err2 := strconv.ParseUint(right, 10, 64)
	if err1 != nil || err2 != nil {
		return position{}
	}
	return position{epoch, number}
}

// entry invalidates one key, or all keys if it has none or a version that is not known here.
type entry struct {
	position
	key    string
	hasKey bool
}

func newEntry(id any, fields map[string]any) entry {
	key, ok := fields["key"].(string)
	return entry{parsePosition(id), key, ok && fields["v"] == "1"}
}

// tail is the end of the log.
type tail struct {
	history string   // see history.lua
	head    position // the position of the last entry
	entries []entry  // the first maxRead that the reader lacks; none if it is in another epoch
}

// noHistory is the history of no server.
const noHistory = "none"

// readLog returns the log after a position, as the master has it now. It first begins a new epoch if
// history is neither empty nor that of the master.
func (s *server) readLog(ctx context.Context, after position, history string) (tail, error) {
	var reply []any
	if err := s.call(ctx, s.timeout, func(ctx context.Context) (err error) {
		reply, err = readScript.Run(ctx, s.client, []string{s.logKey, s.epochKey}, after.String(), history, maxRead, logTTL.Milliseconds()).Slice()
		if err == nil && (len(reply) != 3 || parsePosition(reply[1]).epoch == 0) {
			err = fmt.Errorf("the answer %v is not the end of a log", reply)
		}
		return err
	}); err != nil {
		return tail{}, err
	}
	t := tail{history: fmt.Sprint(reply[0]), head: parsePosition(reply[1])}
	_, list := pair(reply[1:])
	for _, item := range list {
		id, flat := pair(item)
		fields := map[string]any{}
		for i := 1; i < len(flat); i += 2 {
			fields[fmt.Sprint(flat[i-1])] = flat[i]
		}
		t.entries = append(t.entries, newEntry(id, fields))
	}
	return t, nil
}

// pair splits a reply of the form [first, [list...]].
func pair(reply any) (first any, list []any) {
	if both, _ := reply.([]any); len(both) == 2 {
		list, _ = both[1].([]any)
		return both[0], list
	}
	return nil, nil
}

// awaitLog waits up to d for entries after a position. The answer may come from a replica or from a
// master that was replaced, so the lack of entries proves nothing.
func (s *server) awaitLog(after position, d time.Duration) ([]entry, error) {
	const slack = time.Second // Redis ends a wait at its next tick
	var streams []redis.XStream
	if err := s.call(s.life, d+slack+s.timeout, func(ctx context.Context) (err error) {
		streams, err = s.client.XRead(ctx, &redis.XReadArgs{Streams: []string{s.logKey, after.String()}, Count: maxRead, Block: d}).Result()
		if errors.Is(err, redis.Nil) {
			return nil
		}
		return err
	}); err != nil {
		return nil, err
	}
	var entries []entry
	for _, stream := range streams {
		for _, m := range stream.Messages {
			entries = append(entries, newEntry(m.ID, m.Values))
		}
	}
	return entries, nil
}

// appendLog deletes the values, which must be on the node of the log, and appends the keys.
func (s *server) appendLog(ctx context.Context, keys, values []string) error {
	args := append(make([]any, 0, 2+len(keys)), logTTL.Milliseconds(), logLength)
	for _, key := range keys {
		args = append(args, key)
	}
	return appendScript.Run(ctx, s.client, append([]string{s.logKey}, values...), args...).Err()
}
