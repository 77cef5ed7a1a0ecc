package redislimit

import (
	"cmp"
	"slices"

	"github.com/distkit/distkit/ratelimit/redislimit/internal/pipeline"
)

// The keeper sends renewals and revocations in batches. Redis still executes a batch that has timed
// out, so resending all of it on every tick could keep Redis overloaded indefinitely. The batch size
// therefore restarts at 1 after a timeout, and grows slowly.
//
// Small batches must not make held slots expire on a high-latency link. A renewal uses larger ones if
// it would otherwise take too many round trips or a slot is about to expire, and revocations stop when
// the next tick is due.
//
// The tests are in slots_recovery_test.go, and TestSlotsOnSlowRedis is the load curve.

const (
	// maxKeeperBatch is the maximum number of commands per batch.
	maxKeeperBatch = 1000
	// maxRenewalSplit is the maximum number of batches that a small batch size splits a renewal into.
	maxRenewalSplit = 10
)

// renewalBatches returns how many batches a renewal may be split into. Even if each one uses its whole
// timeout, the renewal should finish within a sixth of the TTL.
func (k *keeper) renewalBatches() int {
	return int(min(max(k.ttl/6/k.store.config.timeout, 1), maxRenewalSplit))
}

// shrinkBatches restarts the batch size at 1 if any node has timed out.
func (k *keeper) shrinkBatches(timedOut pipeline.TimedOutNodes) {
	if len(timedOut) > 0 {
		k.batchSize = 1
	}
}

// groupByKey splits slots into groups that can share a command: one per key, or per maxChargesPerOp
// slots of a key.
func groupByKey(slots []*slot) (groups [][]*slot) {
	byKey := map[string][]*slot{}
	for _, s := range slots {
		byKey[s.name] = append(byKey[s.name], s)
	}
	for _, keySlots := range byKey {
		groups = slices.AppendSeq(groups, slices.Chunk(keySlots, maxChargesPerOp))
	}
	return groups
}

// sendAll applies action to slots and returns the first error; see sendBatch. It exceeds k.batchSize,
// up to maxKeeperBatch, if that is necessary to finish in the given number of batches.
func (k *keeper) sendAll(action string, slots []*slot, batches int, done func(*slot, *commandCall)) (first error) {
	groups := groupByKey(slots)
	size := min(max(k.batchSize, len(groups)/batches+1), maxKeeperBatch)
	timedOut := pipeline.TimedOutNodes{}
	for batch := range slices.Chunk(groups, size) {
		first = cmp.Or(first, k.sendBatch(action, batch, timedOut, done))
	}
	k.shrinkBatches(timedOut)
	return first
}

// sendBatch sends one command per group, in one round trip per node, and returns the first error. It
// grows the batch size, and calls done for each slot with k.mu held.
func (k *keeper) sendBatch(action string, groups [][]*slot, timedOut pipeline.TimedOutNodes, done func(*slot, *commandCall)) (first error) {
	calls := make([]*commandCall, len(groups))
	for i, group := range groups {
		calls[i] = &commandCall{Key: group[0].name, Request: k.command(action, 0, group...)}
	}
	k.store.sendBatch(calls, timedOut)
	k.batchSize = min(k.batchSize+1+len(calls)/8, maxKeeperBatch)

	k.mu.Lock()
	defer k.mu.Unlock()
	for i, c := range calls {
		for _, s := range groups[i] {
			done(s, c)
		}
		first = cmp.Or(first, c.Err)
	}
	return first
}
