package ratelimit

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/distkit/distkit/ratelimit/internal/keytable"
	"github.com/distkit/distkit/ratelimit/internal/rule"
)

// SetLimit changes the limit for all keys at run time, with the semantics of [Limiter.SetLimit]. It
// returns an error if k was created by [NewKeyedMulti].
//
// It runs in time linear in the number of active keys, briefly blocking decisions on a few thousand
// keys at a time. Tracking usage under an earlier limit costs 24 bytes per key until all those keys
// are replenished.
func (k *Keyed) SetLimit(limit Limit) error { return k.setLimit(k.clock.now, limit) }

// SetLimitAt is like SetLimit but uses the given time.
func (k *Keyed) SetLimitAt(now time.Time, limit Limit) error {
	at := k.watermark.markExplicit(toNanos(now))
	return k.setLimit(func() int64 { return at }, limit)
}

// setLimit implements SetLimit and SetLimitAt. It calls now again for each table, because
// unconverted tables keep consuming events under the old limit.
func (k *Keyed) setLimit(now func() int64, limit Limit) error {
	k.load()
	if k.multi {
		return errors.New("ratelimit: SetLimit does not apply to a Keyed created by NewKeyedMulti")
	}
	rules, err := k.builder.rules(limit)
	if err != nil {
		return err
	}

	k.tablesMu.Lock()
	defer k.tablesMu.Unlock()
	keys := k.load()
	old := &k.rules()[0]
	if old.Limit == rules[0].Limit {
		return nil
	}
	rules[0].InheritFrom(old)

	// Convert one table at a time, in ascending hash order. Reset may run between tables.
	h := &k.history
	convert := func(last uint64, e entries) entries {
		now := now()
		e = h.convert(e, last, old.StateRule(), rules, now)
		if k.overdrawnUntil.Load() > now {
			for i := range e.Len() {
				e.States(i)[0] = rules[0].CapOverdraft(e.States(i)[0], now)
			}
		}
		return e
	}
	h.beginChange()
	for first := uint64(0); ; {
		h.Lock()
		first = keys.Rewrite(first, h.batchEnd(keys.MaxSlots/2), &rules, k.watermark.horizon(now()), convert)
		h.Unlock()
		if first == 0 {
			break
		}
	}
	h.endChange()

	// Keys restored from the history can push the map above WithMaxKeys.
	const evictActive = true
	for keys.MaxKeys > 0 && keys.Len() > keys.MaxKeys {
		keys.Evict(now(), evictActive)
	}
	return nil
}

// history holds a Keyed's debts under limits that SetLimit has replaced. These debts matter only at
// the next limit change, so they are stored outside the tables.
type history struct {
	sync.Mutex
	debts       []formerDebt // sorted by hash, then oldest first
	unconverted []formerDebt // during SetLimit, the debts of keys not yet converted
	end         int64        // upper bound on the debts' expiration times
}

// formerDebt is one key's debt under one earlier limit.
type formerDebt struct {
	hash  uint64
	rule  *rule.Rule
	state int64
}

// beginChange marks all debts as unconverted.
func (h *history) beginChange() {
	h.Lock()
	defer h.Unlock()
	h.unconverted = h.debts
	h.debts = nil
}

// endChange releases the memory of the old debt list.
func (h *history) endChange() {
	h.Lock()
	defer h.Unlock()
	h.unconverted = nil
}

// batchEnd returns the upper hash bound for a conversion batch that covers about n history entries.
// The caller must hold the lock.
func (h *history) batchEnd(n int) uint64 {
	if len(h.unconverted) <= n {
		return math.MaxUint64
	}
	return h.unconverted[n].hash
}

// convert applies a limit change to every key with a hash up to last that has a table entry or a
// history, and returns the new table entries. e and h.unconverted are both sorted by hash, so it
// merges them in one pass. The caller must hold the lock.
func (h *history) convert(e entries, last uint64, old *rule.Rule, rules rule.Set, now int64) entries {
	next := entries{Width: 1}
	var before, after []rule.Debt
	for i := 0; ; {
		hasEntry := i < e.Len()
		hasHistory := len(h.unconverted) > 0 && h.unconverted[0].hash <= last
		if !hasEntry && !hasHistory {
			return next
		}

		// Collect the next key's debts.
		var hash uint64
		current := rule.Debt{Rule: old, State: rule.Fresh}
		if hasEntry && (!hasHistory || e.Hash(i) <= h.unconverted[0].hash) {
			hash = e.Hash(i)
			current.State = e.States(i)[0]
			i++
		} else {
			hash = h.unconverted[0].hash
		}
		before = append(before[:0], current)
		for len(h.unconverted) > 0 && h.unconverted[0].hash == hash {
			d := h.unconverted[0]
			before = append(before, rule.Debt{Rule: d.rule, State: d.state, Role: rule.Replaced})
			h.unconverted = h.unconverted[1:]
		}

		// The first debt goes into the table, and the rest into the history.
		after = rule.Change(after[:0], before, rules, now)
		if after[0].State != rule.Fresh {
			next.Append(hash, after[0].State)
		}
		for _, d := range after[1:] {
			h.debts = append(h.debts, formerDebt{hash, d.Rule, d.State})
			h.end = max(h.end, d.Rule.ExpiresAt(d.State))
		}
	}
}

// clearKey clears a key's debts and returns the latest time at which they would have expired. The
// caller must hold the lock.
func (h *history) clearKey(hash uint64) (end int64) {
	for _, debts := range [][]formerDebt{h.debts, h.unconverted} {
		i, _ := slices.BinarySearchFunc(debts, hash, func(d formerDebt, hash uint64) int { return cmp.Compare(d.hash, hash) })
		for ; i < len(debts) && debts[i].hash == hash; i++ {
			end = max(end, debts[i].rule.ExpiresAt(debts[i].state))
			debts[i].state = rule.Fresh
		}
	}
	return end
}

// expire frees the history if all its debts have expired by horizon.
func (h *history) expire(horizon int64) {
	h.Lock()
	defer h.Unlock()
	if h.end <= horizon {
		h.debts = nil
		h.end = 0
	}
}

// entries is a list of key hashes and their states.
type entries = keytable.Entries[struct{}]
