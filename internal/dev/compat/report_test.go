package compat

import (
	"fmt"
	"io"
	"maps"
	"slices"
)

// groups returns named groups of values that each server computes independently, such as hashes and
// key placement. All servers in a cluster must agree on them, even during a rolling upgrade.
// Grouping allows one intentional change to be exempted without hiding others.
func groups() map[string]func(out *queryResults) {
	all := map[string]func(out *queryResults){}
	for _, some := range []map[string]func(out *queryResults){ringGroups(), presetGroups(), hashGroups(), sketchGroups(), merkleGroups(), quorumGroups()} {
		maps.Copy(all, some)
	}
	return all
}

// report writes the values in every group. Each group starts with a "== name" header line.
func report(w io.Writer) error {
	all := groups()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		var out queryResults
		all[name](&out)
		if _, err := fmt.Fprintf(w, "== %s\n%s", name, out.String()); err != nil {
			return err
		}
	}
	return nil
}
