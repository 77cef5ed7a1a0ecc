package compat

import (
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/distkit/distkit/merkle"
)

// syncScenario describes a Merkle sync between two replicas: each tree's rows and options, and the
// session options.
type syncScenario struct {
	rows    [2]func(t *merkle.Tree)
	trees   [2][]merkle.TreeOption
	session []merkle.SessionOption
	within  merkle.Range
}

// syncScenarios returns the scenarios that package upgrade runs between two versions, with each
// version taking both roles.
func syncScenarios() map[string]syncScenario {
	some := func(t *merkle.Tree) { withRows(t, 0, 3000) }
	changed := func(changes int) func(t *merkle.Tree) {
		return func(t *merkle.Tree) {
			some(t)
			for i := range changes {
				t.PutString(key(10*i), []byte("version 2"))
				t.DeleteString(key(10*i + 1))
				t.PutString(fmt.Sprint("new ", i), []byte("version 1"))
			}
		}
	}
	none := func(*merkle.Tree) {}
	both := func(opts ...merkle.TreeOption) [2][]merkle.TreeOption { return [2][]merkle.TreeOption{opts, opts} }
	half := merkle.Range{Start: 1 << 62, End: 3 << 62}
	return map[string]syncScenario{
		"equal":            {rows: [2]func(*merkle.Tree){some, some}},
		"both-empty":       {rows: [2]func(*merkle.Tree){none, none}},
		"few":              {rows: [2]func(*merkle.Tree){some, changed(3)}},
		"many":             {rows: [2]func(*merkle.Tree){changed(250), some}},
		"all":              {rows: [2]func(*merkle.Tree){some, none}},
		"secret":           {rows: [2]func(*merkle.Tree){some, changed(20)}, trees: both(merkle.WithSecret(secret))},
		"sum-secret":       {rows: [2]func(*merkle.Tree){some, changed(20)}, trees: both(merkle.WithSumSecret(secret))},
		"without-sketches": {rows: [2]func(*merkle.Tree){some, changed(20)}, trees: [2][]merkle.TreeOption{nil, {merkle.WithoutSketches()}}},
		"small-messages":   {rows: [2]func(*merkle.Tree){some, changed(250)}, session: []merkle.SessionOption{merkle.WithMaxMessage(1024)}},
		"a-range":          {rows: [2]func(*merkle.Tree){some, changed(50)}, session: []merkle.SessionOption{merkle.WithRanges(half)}, within: half},
	}
}

func (s syncScenario) tree(side int) *merkle.Tree {
	t := must(merkle.NewTree(s.trees[side]...))
	s.rows[side](t)
	return t
}

// differences computes the expected sync result by comparing the trees entry by entry.
func (s syncScenario) differences() map[uint64]merkle.Diff {
	diffs := map[uint64]merkle.Diff{}
	remote := maps.Collect(s.tree(1).Entries(s.within))
	for h, v := range s.tree(0).Entries(s.within) {
		if r, ok := remote[h]; !ok || r != v {
			diffs[h] = merkle.Diff{Hash: h, Local: v, Remote: r, HasLocal: true, HasRemote: ok}
		}
		delete(remote, h)
	}
	for h, r := range remote {
		diffs[h] = merkle.Diff{Hash: h, Remote: r, HasRemote: true}
	}
	return diffs
}

// stream is the connection to the peer process.
var stream = struct {
	io.Reader
	io.Writer
}{os.Stdin, os.Stdout}

// initiate syncs with the peer process, and returns an error unless it finds exactly the expected
// differences.
func (s syncScenario) initiate() error {
	session, err := s.tree(0).Initiate(s.session...)
	if err != nil {
		return err
	}
	want := s.differences()
	for d, err := range merkle.Diffs(stream, session) {
		if err != nil {
			return err
		}
		if want[d.Hash] != d {
			return fmt.Errorf("found %+v, want %+v", d, want[d.Hash])
		}
		delete(want, d.Hash)
	}
	if len(want) > 0 {
		return fmt.Errorf("missed %d differences, starting with %+v", len(want), want[slices.Min(slices.Collect(maps.Keys(want)))])
	}
	fmt.Fprintf(os.Stderr, "%d differences\n", session.Stats().Diffs)
	return nil
}

func (s syncScenario) respond() error {
	session, err := s.tree(1).Respond(s.session...)
	if err != nil {
		return err
	}
	for _, err := range merkle.Diffs(stream, session) {
		if err != nil {
			return err
		}
	}
	return nil
}
