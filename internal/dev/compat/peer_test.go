package compat

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"
)

var peer = flag.String("compat.peer", "", "run the named `part` instead of the tests (used by package upgrade)")

// parts returns the roles that package upgrade can run this binary in, by name. The "list" and
// "report" parts write to stdout. The others exchange messages with a second process over stdin and
// stdout, and log their results to stderr.
func parts() map[string]func() error {
	var all map[string]func() error
	all = map[string]func() error{
		"list":   func() error { return list(all) },
		"report": func() error { return report(os.Stdout) },

		"httpgossip-seed":              serveSeed,
		"httpgossip-visitor":           visitSeed,
		"httpgossip-visitor-summaries": visitSeedWithSummaries,
		"httpquorum-replicas":          serveReplicas,
		"httpquorum-coordinator":       runCoordinator,
		"httpquorum-sources":           serveSources,
		"httpquorum-refill":            runRefill,
		"httpquorum-repairing":         serveRepairing,
		"httpquorum-await":             runAwait,
	}
	for name, run := range map[string]func() error{"gossip-first": runInitiator, "gossip-second": runResponder} {
		all[name] = run
		all[name+"-contacts"] = withContacts(run)
		all[name+"-naming"] = withClusterName(run, "")
		all[name+"-named"] = withClusterName(run)
		all[name+"-replaceable"] = withReplacement(run)
	}
	for name, s := range syncScenarios() {
		all["sync-initiator-"+name] = s.initiate
		all["sync-responder-"+name] = s.respond
	}
	return all
}

func TestMain(m *testing.M) {
	flag.Parse()
	if *peer == "" {
		os.Exit(m.Run())
	}
	part, ok := parts()[*peer]
	if !ok {
		fmt.Fprintf(os.Stderr, "compat: part is %q, want one of %q\n", *peer, slices.Sorted(maps.Keys(parts())))
		os.Exit(2)
	}
	if err := part(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// list prints the names of all parts.
func list(all map[string]func() error) error {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		fmt.Println(name)
	}
	return nil
}
