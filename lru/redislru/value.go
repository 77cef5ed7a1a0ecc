package redislru

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// The second level has a Redis string for each key: a stamp with the epoch and the history in which it
// was loaded, and a state. A load first stores a lease with a random token, and later replaces it by
// the value only if it is still there. An invalidation deletes the string, so a load that may have
// read the old value cannot store it ("Scaling Memcache at Facebook", NSDI 2013).
//
// A hit runs no script, because Lua would copy and hash the value. It takes a GET, followed on the
// same connection by an INFO that shows the history of the server.

// The first byte of a state.
const (
	stateValue  = "v"
	stateAbsent = "a"
	stateLease  = "l"
)

var (
	//go:embed value_lookup.lua
	lookupLua string
	//go:embed value_fill.lua
	fillLua string

	lookupScript = redis.NewScript(historyLua + lookupLua)
	fillScript   = redis.NewScript(fillLua)
)

// record is what a load knows about one key in the second level.
type record struct {
	key   string // the text of the key, without the prefix
	state []byte // without the stamp; empty if Redis has nothing that is valid

	// vacant is set by read if Redis has no string at all. It is the stamp that a lease must have.
	vacant string
	// unusable is set by the load if it cannot decode the value, so that lease replaces it.
	unusable bool
}

func (s *server) valueKeys(keys []string) []string {
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = s.valuePrefix + key
	}
	return names
}

// read returns the record of each key, in one round trip to each node.
func (s *server) read(ctx context.Context, keys []string, epoch uint64) ([]*record, error) {
	records := make([]*record, len(keys))
	for i, key := range keys {
		records[i] = &record{key: key}
	}
	if s.hub.plain == nil && s.hub.cluster == nil {
		return records, nil // behind a wrapper, only the script of lease knows the node of a key
	}

	err := s.call(ctx, func(ctx context.Context) error {
		if s.hub.cluster != nil {
			return s.readFromCluster(ctx, records, epoch)
		}
		return s.readFromNode(ctx, s.hub.plain, records, epoch)
	})
	if err != nil {
		return nil, err
	}
	return records, nil
}

// readFromCluster asks the masters directly, because a ClusterClient would send INFO to any node.
func (s *server) readFromCluster(ctx context.Context, records []*record, epoch uint64) error {
	byNode := map[*redis.Client][]*record{}
	for _, r := range records {
		node, err := s.hub.cluster.MasterForKey(ctx, s.valuePrefix+r.key)
		if err != nil {
			return err
		}
		byNode[node] = append(byNode[node], r)
	}

	errs := make([]error, len(byNode))
	var nodes sync.WaitGroup
	started := 0
	for node, records := range byNode {
		err := &errs[started]
		started++
		if started < len(byNode) {
			nodes.Go(func() { *err = s.readFromNode(ctx, node, records, epoch) })
		} else {
			*err = s.readFromNode(ctx, node, records, epoch)
		}
	}
	nodes.Wait()
	return cmp.Or(errs...)
}

// readFromNode fills in records. It leaves a record empty if the answer proves nothing, because the
// script of lease then finds out the truth on the right node.
func (s *server) readFromNode(ctx context.Context, node *redis.Client, records []*record, epoch uint64) error {
	pipe := node.Pipeline()
	gets := make([]*redis.StringCmd, len(records))
	for i, r := range records {
		gets[i] = pipe.Get(ctx, s.valuePrefix+r.key)
	}
	info := pipe.Info(ctx, "replication") // last, so that it shows a failover during the pipeline
	execute(ctx, pipe)

	history, known := historyOf(info)
	stamp := strconv.FormatUint(epoch, 10) + " " + history + " "
	for i, r := range records {
		stored, err := gets[i].Bytes()
		switch {
		case err != nil && !errors.Is(err, redis.Nil) && !redirected(err):
			return err
		case !known || redirected(err):
		case err != nil:
			r.vacant = stamp
		case bytes.HasPrefix(stored, []byte(stamp)):
			r.state = stored[len(stamp):]
		}
	}
	return nil
}

// historyOf returns the replication ID in an answer to INFO, as history.lua does. It returns false for a
// replica, which has the ID of its master but may lack the latest invalidations.
func historyOf(info *redis.StringCmd) (history string, ok bool) {
	const withoutID = "-"
	text, err := info.Result()
	if err != nil {
		return withoutID, lacksSection(err.Error())
	}
	if strings.Contains(text, "role:slave") || strings.Contains(text, "role:replica") {
		return "", false
	}
	_, rest, _ := strings.Cut(text, "master_replid:")
	afterID := strings.TrimLeft(rest, "0123456789abcdefABCDEF")
	return cmp.Or(rest[:len(rest)-len(afterID)], withoutID), true
}

// lacksSection reports whether an error of INFO comes from an imitation of Redis, which has the command
// but no section on replication.
func lacksSection(answer string) bool { return strings.Contains(answer, "not supported") }

// lease takes a lease for token on each record, unless it has got a valid state meanwhile, and updates
// the states. A state stays empty if Redis is full. After an error the records must not be used.
func (s *server) lease(ctx context.Context, records []*record, epoch uint64, token string, d time.Duration) error {
	return s.call(ctx, func(ctx context.Context) error {
		var unusable []string
		for _, r := range records {
			if r.unusable {
				unusable = append(unusable, r.key)
			}
		}
		if err := s.deleteValues(ctx, unusable); err != nil {
			return err
		}

		rest := records
		if s.hub.cluster != nil {
			rest = s.leaseVacant(ctx, records, token, d)
		}
		keys := make([]string, len(rest))
		for i, r := range rest {
			keys[i] = r.key
		}
		states, err := s.runOnValues(ctx, lookupScript, keys, []any{epoch, token, d.Milliseconds()}, nil)
		if err != nil {
			return err
		}
		if len(states) != len(rest) {
			return fmt.Errorf("%d states for %d keys", len(states), len(rest))
		}
		for i, r := range rest {
			r.state = []byte(states[i])
		}
		return nil
	})
}

// leaseVacant leases the vacant records with SET NX, and returns all records that have no lease then. On
// a cluster this saves a script and an INFO for each key. If the history has changed since read, the
// stamp is void, and so is the value that replaces the lease.
func (s *server) leaseVacant(ctx context.Context, records []*record, token string, d time.Duration) (rest []*record) {
	pipe := s.hub.client.Pipeline()
	sets := make([]*redis.Cmd, len(records))
	for i, r := range records {
		if r.vacant != "" {
			sets[i] = pipe.Do(ctx, "set", s.valuePrefix+r.key, r.vacant+stateLease+token, "px", d.Milliseconds(), "nx")
		}
	}
	execute(ctx, pipe)

	for i, r := range records {
		if sets[i] != nil && sets[i].Err() == nil {
			r.state = []byte(stateLease + token)
		} else {
			rest = append(rest, r)
		}
	}
	return rest
}

// fill ends the leases of token. results has a state and a TTL in milliseconds for each key.
func (s *server) fill(ctx context.Context, keys []string, token string, results []any) error {
	_, err := s.runOnValues(ctx, fillScript, keys, []any{token}, results)
	return err
}

// runOnValues runs a script on the values of keys, in one round trip to each node. Its arguments are
// the common ones, followed by an equal share of own for each key.
func (s *server) runOnValues(ctx context.Context, script *redis.Script, keys []string, common, own []any) ([]string, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	names := s.valueKeys(keys)
	if !s.hub.sharded.Load() {
		states, err := s.hub.runScripts(ctx, script, scriptCall{names, slices.Concat(common, own)})[0].StringSlice()
		if !s.hub.crossesSlots(err) {
			return states, err
		}
	}

	share := len(own) / len(keys)
	calls := make([]scriptCall, len(keys))
	for i := range calls {
		calls[i] = scriptCall{names[i : i+1], slices.Concat(common, own[i*share:][:share])}
	}
	var states []string
	for _, cmd := range s.hub.runScripts(ctx, script, calls...) {
		state, err := cmd.StringSlice()
		if err != nil {
			return nil, err
		}
		states = append(states, state...)
	}
	return states, nil
}

func (s *server) deleteValues(ctx context.Context, keys []string) error {
	pipe := s.hub.client.Pipeline()
	for _, name := range s.valueKeys(keys) {
		pipe.Del(ctx, name)
	}
	_, err := pipe.Exec(ctx)
	return err
}
