// Command bench compares distkit's packages with other libraries and prints the results as Markdown
// tables. It exits with status 1 if distkit is slower in a row that has no explanatory note, and
// with status 2 on a usage error. See package bar for the rules that rows must follow.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/bench/bloom"
	"github.com/distkit/distkit/bench/cms"
	"github.com/distkit/distkit/bench/hashing"
	"github.com/distkit/distkit/bench/hll"
	"github.com/distkit/distkit/bench/lru"
	"github.com/distkit/distkit/bench/merkle"
	"github.com/distkit/distkit/bench/quorum"
	"github.com/distkit/distkit/bench/ratelimit"
	"github.com/distkit/distkit/bench/redislimit"
	"github.com/distkit/distkit/bench/redislru"
	"github.com/distkit/distkit/bench/ring"
	"github.com/distkit/distkit/bench/vclock"
)

var suites = []func() bar.Suite{
	bloom.Suite,
	cms.Suite,
	hashing.Suite,
	hll.Suite,
	lru.Suite,
	merkle.Suite,
	quorum.Suite,
	ratelimit.Suite,
	redislimit.Suite,
	redislru.Suite,
	ring.Suite,
	vclock.Suite,
}

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, out, errs io.Writer) int {
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(errs)
	pattern := flags.String("run", "", "only rows and tables whose name matches this `regexp`")
	runs := flags.Int("runs", 1, "`number` of runs; a row shows the one with the median ratio")
	times := flags.Bool("times", false, "measure only times, and skip tables such as memory and hit ratios")
	rounds := flags.Int("rounds", 9, "`number` of rounds per library in each run")
	flags.StringVar(&lru.Traces, "traces", lru.Traces, "`directory` of recorded traces to replay in addition to lru's synthetic workloads")
	if err := flags.Parse(args); err != nil {
		return 2
	}
	match, err := regexp.Compile(*pattern)
	if err != nil {
		fmt.Fprintf(errs, "bench: -run is %q: %v\n", *pattern, err)
		return 2
	}
	if *rounds < 1 {
		fmt.Fprintf(errs, "bench: -rounds is %d, want at least 1\n", *rounds)
		return 2
	}
	var names []string
	for _, suite := range suites {
		names = append(names, suite().Package)
	}
	for _, want := range flags.Args() {
		if !slices.Contains(names, want) {
			fmt.Fprintf(errs, "bench: package is %q, want one of %s\n", want, strings.Join(names, ", "))
			return 2
		}
	}
	if *runs < 1 {
		fmt.Fprintf(errs, "bench: -runs is %d, want at least 1\n", *runs)
		return 2
	}
	o := bar.Options{Match: match, Runs: *runs, Rounds: *rounds}
	fmt.Fprintf(out, "%s %s/%s, GOMAXPROCS %d, runs %d, rounds %d\n", runtime.Version(), runtime.GOOS, runtime.GOARCH, runtime.GOMAXPROCS(0), o.Runs, o.Rounds)
	status := 0
	for i, suite := range suites {
		if flags.NArg() > 0 && !slices.Contains(flags.Args(), names[i]) {
			continue
		}
		s := suite()
		if *times {
			s.Tables = nil
		}
		for _, row := range bar.Report(out, s, o) {
			fmt.Fprintf(errs, "bench: another library is faster in %s\n", row)
			status = 1
		}
	}
	return status
}
