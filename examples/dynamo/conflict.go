package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/distkit/distkit/examples/internal/wire"
)

// The number and prefix of the keys that are written on both sides of the partition.
const (
	conflictKeys   = 100
	conflictPrefix = "both/"
)

// A PartitionReport counts the outcomes of writing the same keys on both sides of a partition.
type PartitionReport struct {
	W               int // the write quorum
	One, Both, None int // keys whose write succeeded on one side, both sides, or neither
	Siblings        int // keys left with concurrent values
}

// writeOnBothSides writes the same keys on both sides of a partition and records the writes in the
// history. Neither side can see the other's writes.
func (d *driver) writeOnBothSides(ctx context.Context, w int, strict bool, sides [][]string) (report PartitionReport, t Tally, err error) {
	report.W = w
	query := fmt.Sprint("r=1&w=", w)
	if strict {
		query += "&strict=1"
	}
	var mu sync.Mutex
	t = d.run(func(s *session, worker int) {
		s.client.Query = query
		s.client.SinglePass = true
		for i := worker; i < conflictKeys; i += d.clients {
			accepted, keyErr := s.writeKeyOnBothSides(ctx, fmt.Sprint(conflictPrefix, i), sides)
			mu.Lock()
			switch accepted {
			case 0:
				report.None++
			case 1:
				report.One++
			default:
				report.Both++
			}
			err = errors.Join(err, keyErr)
			mu.Unlock()
		}
	})
	// Requests must fail on a side with too few owners. err reports all other failures.
	t.Expected = t.Failed
	t.Error = nil
	return report, t, err
}

// writeKeyOnBothSides writes key once on each side and returns how many sides accepted the write.
func (s *session) writeKeyOnBothSides(ctx context.Context, key string, sides [][]string) (accepted int, err error) {
	for i, side := range sides {
		s.client.Name = fmt.Sprintf("side-%d", i+1)
		s.client.CanReach = func(name string) bool { return slices.Contains(side, name) }
		// The read returns only the versions stored on this side.
		found, err := s.get(ctx, key)
		if err != nil && !isUnavailable(err) {
			return accepted, err
		}
		s.history.beginOverwrite(key, found)
		err = s.put(ctx, key, found.Context, union(found.Values, fmt.Sprintf("side %d, %s", i+1, s.client.Query)))
		switch {
		case err == nil:
			accepted++
		case !isUnavailable(err):
			return accepted, err
		}
	}
	return accepted, nil
}

// isUnavailable reports whether err is a 503 response, which a node returns when it cannot reach a
// quorum.
func isUnavailable(err error) bool {
	var statusErr wire.StatusError
	return errors.As(err, &statusErr) && statusErr.Code == http.StatusServiceUnavailable
}

// reconcile resolves conflicts the way an application would: it reads each key, merges its
// siblings, and writes the result back with the context from the read. Like any write, this would
// undo a concurrent delete, but these keys are never deleted.
func (d *driver) reconcile(ctx context.Context) Tally {
	return d.run(func(s *session, worker int) {
		for i := worker; i < conflictKeys && ctx.Err() == nil; i += d.clients {
			s.request(ctx, Request{Verb: Update, Key: fmt.Sprint(conflictPrefix, i), Mark: "merged"})
		}
	})
}

// union merges a key's values and adds mark. Each value is a set of marks, one per line. To keep
// values small, only the last maxMarks in sort order are retained.
func union(sets [][]byte, mark string) []byte {
	const maxMarks = 16
	var all []string
	for _, set := range sets {
		all = append(all, strings.Split(string(set), "\n")...)
	}
	all = append(all, mark)
	slices.Sort(all)
	all = slices.Compact(all)
	return []byte(strings.Join(all[max(0, len(all)-maxMarks):], "\n"))
}
