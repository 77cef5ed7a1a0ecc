package main

import (
	"fmt"
	"slices"

	"github.com/distkit/distkit/examples/internal/cli"
	"github.com/distkit/distkit/vclock"
)

// An auditResult holds the counters shown in the dashboard's header.
type auditResult struct {
	Acked       int `json:"acked"`   // acknowledged writes
	Failed      int `json:"failed"`  // failed reads and writes
	Lost        int `json:"lost"`    // live writes that no node has, and dropped values
	Unchecked   int `json:"away"`    // live writes that may be in a hint or on a node that is down
	Deleted     int `json:"deleted"` // keys deleted by the script
	Resurrected int `json:"back"`    // deleted keys that have a value again
}

func (s auditResult) String() string {
	text := fmt.Sprintf("%s failed; %s acknowledged, %d lost", cli.Count(s.Failed, "request"), cli.Count(s.Acked, "write"), s.Lost)
	if s.Unchecked > 0 {
		text += fmt.Sprintf("; %d cannot be checked while nodes are down", s.Unchecked)
	}
	if s.Resurrected > 0 {
		text += fmt.Sprintf("; %s resurrected", cli.Count(s.Resurrected, "deleted key"))
	}
	return text
}

// counts returns the number of acknowledged writes and the number of failed requests.
func (h *history) counts() (acked, failed int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.acked, h.failed
}

// liveWrites returns, for each key, the acknowledged writes that no client has tried to overwrite.
// Some node must still have each of them.
func (h *history) liveWrites() map[string][]vclock.Dot {
	h.mu.Lock()
	defer h.mu.Unlock()
	live := map[string][]vclock.Dot{}
	for key, k := range h.keys {
		if !h.userKeys[key] && len(k.live) > 0 {
			live[key] = slices.Clone(k.live)
		}
	}
	return live
}

// audit searches the running nodes for every live write. Unlike check, it is safe to call during
// faults: a missing write counts as lost only if all nodes are up and none has a hint for the key.
func (h *history) audit(c *Cluster) (s auditResult) {
	live := h.liveWrites()
	running := c.Running()
	complete := len(running) == len(c.Members()) // whether every replica can be read
	hinted := map[string]bool{}
	// Read hints before replicas, so that a hint delivered during the audit is not missed.
	for _, n := range running {
		for _, key := range n.HintedKeys() {
			hinted[key] = true
		}
	}
	for key := range live {
		for i := 0; i < len(running) && len(live[key]) > 0; i++ {
			v, err := running[i].Copy(key)
			complete = complete && err == nil
			for held := range v.All() { // the context also covers values that were wrongly dropped
				live[key] = slices.DeleteFunc(live[key], func(d vclock.Dot) bool { return d == held })
			}
		}
	}

	s.Lost = h.countDropped()
	stillLive := h.liveWrites() // clients may have overwritten some values during the audit
	for key, missing := range live {
		missing = slices.DeleteFunc(missing, func(d vclock.Dot) bool { return !slices.Contains(stillLive[key], d) })
		if complete && !hinted[key] {
			s.Lost += len(missing)
		} else {
			s.Unchecked += len(missing)
		}
	}
	deleted := h.deletedKeys()
	s.Deleted = len(deleted)
	if complete {
		s.Resurrected = auditDeleted(deleted, running)
	}
	s.Acked, s.Failed = h.counts()
	return s
}
