// Command cachesim replays a stream of requests through every eviction policy of package
// lru and prints the share of hits of each.
//
// Look at how close each policy comes to the best possible one, which knows the future, and
// how the order of the policies changes with the capacity.
//
//	go run ./examples/cachesim [-capacity n] [-mix zipf,loop,scan] [-n requests] [-svg FILE] [FILE]
//	go run ./examples/cachesim -column key requests.csv
//
// Each line of FILE is one key, and - is the standard input. As in the traces of the ARC paper, a
// line "first count 0 n" stands for count consecutive keys. A table needs -column. Its columns are
// separated by commas, semicolons, tabs, bars or blanks, and its first line is a header if it has
// the name of the column or no digits. Without a FILE the requests are generated. -svg draws the
// share of hits of some policies at several capacities. Random and Adaptive use new random numbers
// in every run, so their results vary.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/distkit/distkit/examples/internal/cli"
	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/lru"
)

const usage = "[flags] [FILE]\nReplays a trace through every eviction policy; - reads standard input.\nWithout a FILE, it generates requests."

// A loop is not in the default mix, because there Random beats most policies without showing why they differ.
const defaultMix = "zipf,scan"

const aboutDefaultMix = `
Key popularity follows a Zipf distribution, and the second half adds scans of one-time keys.
A scan flushes the popular keys out of LRU and FIFO. SIEVE, S3FIFO and Adaptive keep keys that were used twice.
LFU holds on to the first half's popular keys for too long. "optimal" is a cache that knows all future requests.
Pass -mix loop for a loop larger than the cache, where LRU never hits.
`

func main() {
	cli.Exit("cachesim", run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

func run(args []string, in io.Reader, out, errs io.Writer) error {
	flags := cli.Flags("cachesim", usage)
	capacity := flags.Int("capacity", 500, "cache capacity in entries")
	mix := flags.String("mix", defaultMix, "comma-separated access patterns to generate, in order, if there is no FILE: zipf, loop, scan")
	n := flags.Int("n", 60_000, "number of requests to generate")
	svg := flags.String("svg", "", "write a chart of hit ratio by capacity to this file")
	var t trace
	flags.StringVar(&t.column, "column", "", "read FILE as a table, with the key in the column of this `name` or 1-based number")
	flags.StringVar(&t.format, "format", "", "override format detection: each line is one key (keys) or a range of keys (arc)")
	flags.IntVar(&t.maxRequests, "max", 10_000_000, "maximum number of requests in FILE; each uses up to 100 bytes of memory")
	if err := flags.Parse(args); err != nil {
		return err
	}

	var keys []uint64
	var err error
	switch {
	case t.format != "" && (t.column != "" || t.format != "keys" && t.format != "arc"):
		err = fmt.Errorf("-format is %q, want keys or arc, and no -column with it", t.format)
	case flags.NArg() == 0 && t.format+t.column != "":
		err = errors.New("-column and -format need a FILE, or - for standard input")
	case flags.NArg() == 0:
		cli.DemoNotice(errs, "cachesim", "generated requests", cli.PassFile)
		keys, err = generate(*mix, *n)
	case flags.NArg() == 1:
		keys, err = t.load(flags.Arg(0), in)
	default:
		err = fmt.Errorf("%d files, want at most one", flags.NArg())
	}
	if err == nil && len(keys) == 0 {
		err = errors.New("no requests")
	}
	if err != nil {
		return err
	}

	if assumed := t.assumption(); flags.NArg() == 1 && assumed != "" {
		fmt.Fprintln(out, assumed)
	}
	fmt.Fprintf(out, "%s, cache capacity %d\n\n", cli.Count(len(keys), "request"), *capacity)
	for p := lru.LRU; p <= lru.Adaptive; p++ {
		ratio, err := replay(p, *capacity, keys)
		if err != nil {
			return err
		}
		bar(out, p.String(), ratio)
	}
	bar(out, "optimal", optimal(keys, *capacity))
	if flags.NArg() == 0 && *mix == defaultMix {
		fmt.Fprint(out, aboutDefaultMix)
	}
	if *svg == "" {
		return nil
	}
	chart, err := draw(keys, *capacity)
	if err != nil {
		return err
	}
	return os.WriteFile(*svg, []byte(chart), 0o644)
}

// optimal returns the hit ratio of a cache that knows the future.
func optimal(keys []uint64, capacity int) float64 {
	return float64(testkit.Belady(keys, capacity)) / float64(len(keys))
}

// replay returns the hit ratio of a cache to which every missing key is added.
func replay(p lru.Policy, capacity int, keys []uint64) (float64, error) {
	c, err := lru.New[uint64, struct{}](capacity, lru.WithPolicy(p), lru.WithStats())
	if err != nil {
		return 0, err
	}
	for _, k := range keys {
		c.GetOrSet(k, struct{}{})
	}
	return c.Stats().HitRatio(), nil
}

func bar(out io.Writer, name string, ratio float64) {
	fmt.Fprintf(out, "%-9s %5.1f%%  %s\n", name, 100*ratio, strings.Repeat("█", int(50*ratio+0.5)))
}
