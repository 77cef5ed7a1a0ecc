// Command uniques counts unique visitors across several servers. Each server builds one HyperLogLog
// sketch per hour, and the program merges them into daily totals.
//
// In the demo, a server sends about 3 KB per hour instead of a visitor list. A visitor who appears
// on several servers or in several hours is still counted once.
//
//	go run ./examples/uniques
//	go run ./examples/uniques server1/access.log server2/access.log
//
// Each file is one server's access log in the common, combined or vhost_combined format, grep
// output from such logs, or a Flask log. Pass - to read standard input. Without a file, the program
// generates three days of logs for three servers.
//
// If a log has an X-Forwarded-For or Forwarded list in place of the client, the visitor is the first
// address in the list.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/distkit/distkit/examples/internal/cli"
	"github.com/distkit/distkit/examples/internal/input"
	"github.com/distkit/distkit/hll"
)

const usage = `[FILE...]
Counts unique visitors. Each FILE is one server's access log; - reads standard input.
Without a FILE, it uses generated logs.
Accepts the Common and Combined Log Formats (Apache, nginx), optionally prefixed with a virtual
host or a grep file name, and Flask logs, whose timestamps are assumed to be UTC.`

func main() {
	cli.Exit("uniques", run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

func run(args []string, in io.Reader, out, stderr io.Writer) error {
	flags := cli.Flags("uniques", usage)
	if err := cli.Parse(flags, args); err != nil {
		return err
	}
	names := flags.Args()
	open := func(name string) iter.Seq2[input.Line, error] { return input.Lines(in, name) }
	if len(names) == 0 {
		cli.DemoNotice(stderr, "uniques", "generated access logs", cli.PassFile)
		names = []string{"alpha", "beta", "gamma"}
		open = func(name string) iter.Seq2[input.Line, error] {
			return input.Lines(strings.NewReader(generateLog(name)))
		}
	}

	total := hourlySketches{}
	sent := 0
	for _, name := range names {
		server := hourlySketches{}
		skipped, err := server.read(open(name), out)
		if err != nil {
			return err
		}
		if skipped > 0 {
			fmt.Fprintf(stderr, "uniques: %s: skipped %s\n", name, cli.Count(skipped, "non-request line"))
		}
		size, err := total.receive(server)
		if err != nil {
			return err
		}
		sent += size
	}
	if len(total) == 0 {
		return errors.New("the logs contain no requests")
	}
	return total.report(out, fmt.Sprintf("sent by %s: %d KB of sketches", cli.Count(len(names), "server"), sent/1000))
}

// hourlySketches maps each UTC hour to a sketch of its visitors.
type hourlySketches map[time.Time]*hll.Sketch

// maxBanner is the maximum number of lines before the first request in a Flask log.
const maxBanner = 1000

// read adds the visitors in an access log. If the last line is too incomplete to parse, read skips
// it and prints a notice to out.
//
// Flask mixes its startup banner and tracebacks with the requests, so in a Flask log, read skips
// non-request lines and returns their count. In any other log, such a line is an error.
func (h hourlySketches) read(log iter.Seq2[input.Line, error], out io.Writer) (skipped int, err error) {
	var isFlask bool
	var firstParseErr error // error for the first skipped line
	for line, err := range log {
		if err != nil {
			return 0, err
		}
		access, err := input.ParseAccess(line.Text)
		if err != nil && line.Unfinished {
			fmt.Fprintln(out, line.Errorf("skipped an incomplete last line"))
			continue
		}
		if err != nil {
			skipped++
			firstParseErr = cmp.Or(firstParseErr, line.Errorf("%w", err))
		}
		isFlask = isFlask || access.Flask
		mayBeBanner := err != nil && len(h) == 0 && skipped <= maxBanner
		if firstParseErr != nil && !isFlask && !mayBeBanner {
			return 0, firstParseErr
		}
		if err != nil {
			continue
		}

		hour := access.Time.UTC().Truncate(time.Hour)
		if h[hour] == nil {
			h[hour], err = hll.New(14)
			if err != nil {
				return 0, err
			}
		}
		h[hour].AddString(access.Client)
	}
	if !isFlask {
		return 0, firstParseErr
	}
	return skipped, nil
}

// receive merges one server's sketches into h and returns their total encoded size. It encodes and
// decodes each sketch to simulate sending it over the network.
func (h hourlySketches) receive(server hourlySketches) (size int, err error) {
	for hour, s := range server {
		encoded, err := s.MarshalBinary()
		decoded := new(hll.Sketch)
		err = errors.Join(err, decoded.UnmarshalBinary(encoded))
		if err == nil && h[hour] != nil {
			err = decoded.Merge(h[hour])
		}
		if err != nil {
			return size, err
		}
		h[hour] = decoded
		size += len(encoded)
	}
	return size, nil
}

// report prints one line per day, a total for all days, and the summary.
func (h hourlySketches) report(out io.Writer, summary string) error {
	fmt.Fprintf(out, "%-12s%9s%8s  %s\n", "day", "visitors", "error", "per hour, 0 to 23 UTC")
	days := map[string][]*hll.Sketch{"all": slices.Collect(maps.Values(h))}
	bars := map[string][]rune{}
	largest := uint64(1)
	for _, s := range h {
		largest = max(largest, s.Estimate())
	}
	for hour, s := range h {
		day := hour.Format(time.DateOnly)
		if days[day] == nil {
			bars[day] = []rune("  " + strings.Repeat("·", 24))
		}
		days[day] = append(days[day], s)
		bars[day][2+hour.Hour()] = []rune("▁▂▃▄▅▆▇█")[min(8*s.Estimate()/largest, 7)]
	}
	for _, day := range slices.Sorted(maps.Keys(days)) {
		u, err := hll.Union(days[day]...)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "%-12s%9d%7.1f%%%s\n", day, u.Estimate(), 100*u.RelativeError(), string(bars[day]))
	}
	_, err := fmt.Fprintln(out, summary)
	return err
}

// generateLog returns a three-day access log for one server, with traffic peaking in the evening.
// Each day's visitors are drawn from a pool of 30,000 people shared by all servers, and two-thirds
// of the pool carries over to the next day.
func generateLog(server string) string {
	var b strings.Builder
	rng := rand.New(rand.NewPCG(uint64(server[0]), 1))
	for hour := range 72 {
		at := time.Date(2026, 5, 1, hour, 0, 0, 0, time.UTC).Format("02/Jan/2006:15:04:05 -0700")
		for range int(1000 * (1.2 - math.Cos(2*math.Pi*float64(hour-6)/24))) {
			person := hour/24*10_000 + rng.IntN(30_000)
			fmt.Fprintf(&b, "10.1.%d.%d - - [%s] \"GET / HTTP/1.1\" 200 2326\n", person/256, person%256, at)
		}
	}
	return b.String()
}
