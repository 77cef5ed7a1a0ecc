package main

// This file reads the nodes' data and statistics directly, for the checks and reports.

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/examples/internal/node"
	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/vclock"
)

// Replicas maps each owner of a key to its replica. Owners that are down have no entry.
type Replicas map[string]node.Versions

// Inspect returns the replicas of every key on the running nodes. It reads the storage engines
// directly, bypassing the API.
func (c *Cluster) Inspect() (map[string]Replicas, error) {
	all := map[string]Replicas{}
	for _, n := range c.Running() {
		r := n.Members().Ring()
		err := n.Engine().Each(func(key string, data []byte) error {
			v, err := node.DecodeVersions(data)
			if err != nil {
				return fmt.Errorf("key %q: %w", key, err)
			}
			replicas := all[key]
			if replicas == nil {
				replicas = Replicas{}
				for _, owner := range r.AppendOwnersHash(nil, distkit.HashString(key), n.N) {
					if c.isRunning(owner) {
						replicas[owner] = node.Versions{}
					}
				}
				all[key] = replicas
			}
			if _, owner := replicas[n.Name()]; owner {
				replicas[n.Name()] = v
			}
			return nil
		})
		if err != nil && !errors.Is(err, os.ErrClosed) { // the node may have been stopped concurrently
			return nil, fmt.Errorf("%s: %w", n.Name(), err)
		}
	}
	return all, nil
}

// mergedContext returns a context that covers every version of key on the running nodes.
func (c *Cluster) mergedContext(key string) (all vclock.Clock, err error) {
	for _, n := range c.Running() {
		v, err := n.Copy(key)
		if err != nil {
			return all, err
		}
		all = all.Merge(v.Context())
	}
	return all, nil
}

// Conflicts returns the number of keys with the given prefix that have siblings once their replicas
// are merged. During a partition, that includes the conflicts that no node has seen yet.
func (c *Cluster) Conflicts(prefix string) (count int, err error) {
	all, err := c.Inspect()
	for key, replicas := range all {
		var merged node.Versions
		for _, v := range replicas {
			merged = merged.Merge(v)
		}
		if strings.HasPrefix(key, prefix) && merged.Len() > 1 {
			count++
		}
	}
	return count, err
}

// State summarizes the cluster's data. Hints and Diverged must return to zero after each fault.
type State struct {
	Keys     int
	Hints    int
	Siblings int // keys with concurrent values
	Diverged int // keys with differing replicas or pending hints

	divergedKeys map[string]bool     // the keys counted in Diverged
	replicas     map[string]Replicas // what the counts summarize
}

func (c *Cluster) State() (State, error) {
	// Read the hints first, or one that is delivered during the scan would appear in neither place.
	hints, divergedKeys := 0, map[string]bool{}
	for _, n := range c.Running() {
		hints += n.Hints()
		for _, key := range n.HintedKeys() {
			divergedKeys[key] = true
		}
	}
	all, err := c.Inspect()
	if err != nil {
		return State{}, err
	}
	s := State{Keys: len(all), Hints: hints, divergedKeys: divergedKeys, replicas: all}
	for key, replicas := range all {
		var first *node.Versions
		siblings := false
		for _, v := range replicas {
			if first == nil {
				first = &v
			}
			if !v.Equal(*first) {
				divergedKeys[key] = true
			}
			siblings = siblings || v.Len() > 1
		}
		if siblings {
			s.Siblings++
		}
	}
	s.Diverged = len(divergedKeys)
	return s, nil
}

// EngineStats returns the combined storage statistics of the running nodes.
func (c *Cluster) EngineStats() storage.Stats {
	var sum storage.Stats
	for _, n := range c.Running() {
		s := n.Engine().Stats()
		sum.Segments += s.Segments
		sum.Reads += s.Reads
		sum.CacheHits += s.CacheHits
		sum.DiskReads += s.DiskReads
		sum.Skipped += s.Skipped
		sum.FalseReads += s.FalseReads
	}
	return sum
}

// RepairStats returns the combined repair statistics of the running nodes.
func (c *Cluster) RepairStats() wire.RepairStats {
	var sum wire.RepairStats
	for _, n := range c.Running() {
		sum = sum.Plus(n.Repairs())
	}
	return sum
}
