// Command sizing calculates the memory each sketch needs for a target error, or its error for a
// memory budget.
//
//	go run ./examples/sizing -keys 1000000 -error 0.01
//	go run ./examples/sizing -keys 1000000 -bytes 65536
//
// The meaning of the error depends on the type:
//
//   - For Bloom filters, it is the false-positive rate.
//   - For cms.Sketch and cms.Window, it bounds the overcount, as a fraction of the total count.
//   - For cms.TopK and cms.Trending, it is the smallest fraction of the total count that guarantees
//     a key a place in the top 100 (see -items). The keys themselves use additional memory.
//   - For hll sketches, it is the relative standard error of the distinct count.
package main

import (
	"fmt"
	"io"
	"os"
	"slices"
	"text/tabwriter"

	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/examples/internal/cli"
	"github.com/distkit/distkit/hll"
)

const usage = "[flags]\nPrints the memory each sketch needs for a target error, or its error for a memory budget."

func main() {
	cli.Exit("sizing", run(os.Args[1:], os.Stdout))
}

const legend = `
Bloom filters are sized for %s (-keys), and their error is the false-positive rate.
The cms and hll sizes do not depend on the number of keys.
For cms.Sketch and cms.Window, the error bounds the overcount, as a fraction of the total count.
For cms.TopK and cms.Trending, a key with that fraction is guaranteed to be in the top %d (-items).
For hll, the error is the relative standard error of the distinct count.
`

// row describes one type in the table. Its functions convert a target error to a memory size, and
// vice versa.
type row struct {
	name   string
	memory func(e float64) (uint64, error)
	error  func(bytes uint64) (float64, error)
}

func run(args []string, out io.Writer) error {
	flags := cli.Flags("sizing", usage)
	keys := flags.Uint64("keys", 1_000_000, "number of keys in a filter")
	items := flags.Int("items", 100, "number of items in a cms.TopK or cms.Trending")
	target := flags.Float64("error", 0.01, "target error, from 0 to 1")
	bytes := flags.Uint64("bytes", 0, "memory budget in bytes; prints errors instead of sizes")
	if err := cli.ParseFlags(flags, args); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("arguments are %q, want only flags, and numbers without spaces", flags.Args())
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "type\tbytes\terror")
	for _, r := range rows(*keys, *items) {
		size := *bytes
		e := *target
		var err error
		if size > 0 {
			e, err = r.error(size)
		} else {
			size, err = r.memory(e)
		}
		if err != nil {
			fmt.Fprintf(w, "%s\t\t%v\n", r.name, err)
			continue
		}
		fmt.Fprintf(w, "%s\t%d\t%.3g%%\n", r.name, size, 100*e)
	}
	fmt.Fprintf(w, legend, cli.Count(*keys, "key"), *items)
	return w.Flush()
}

func rows(keys uint64, items int) []row {
	return slices.Concat(bloomRows(keys), cmsRows(items), hllRows())
}

func bloomRows(keys uint64) (all []row) {
	for _, kind := range []bloom.Kind{
		bloom.KindFilter, bloom.KindClassic, bloom.KindCounting, bloom.KindStatic, bloom.KindScalable, bloom.KindRotating, bloom.KindWindow,
	} {
		name := "bloom." + string(kind)
		if kind == bloom.KindWindow {
			name = "bloom.Rotating with a window"
		}
		all = append(all, row{
			name,
			func(e float64) (uint64, error) { return bloom.Memory(kind, keys, e) },
			func(bytes uint64) (float64, error) { return bloom.Rate(kind, keys, bytes) },
		})
	}
	return all
}

func cmsRows(items int) []row {
	const (
		delta = 0.01 // probability that an estimate exceeds the error bound
		panes = 8    // cms.Window's default
	)
	return []row{
		{
			"cms.Sketch",
			func(e float64) (uint64, error) { return cms.Memory(e, delta) },
			func(bytes uint64) (float64, error) { return cms.Epsilon(bytes, delta) },
		}, {
			"cms.Window",
			func(e float64) (uint64, error) { return cms.WindowMemory(e, delta, panes) },
			func(bytes uint64) (float64, error) { return cms.WindowEpsilon(bytes, delta, panes) },
		}, {
			"cms.TopK",
			func(e float64) (uint64, error) { return dropParam(cms.TopKMemory(items, e)) },
			func(bytes uint64) (float64, error) { return dropParam(cms.TopKShare(items, bytes)) },
		}, {
			"cms.Trending",
			func(e float64) (uint64, error) { return dropParam(cms.TrendingMemory(items, e)) },
			func(bytes uint64) (float64, error) { return dropParam(cms.TrendingShare(items, bytes)) },
		},
	}
}

func hllRows() (all []row) {
	for _, kind := range []hll.Kind{hll.KindSketch, hll.KindExaLogLog, hll.KindWindow, hll.KindRedis} {
		all = append(all, row{
			"hll." + string(kind),
			func(e float64) (uint64, error) { return dropParam(hll.Memory(kind, e)) },
			func(bytes uint64) (float64, error) { return dropParam(hll.RelativeError(kind, bytes)) },
		})
	}
	return all
}

// dropParam discards the constructor parameter that a sizing function returns, which the table does
// not show.
func dropParam[T any](v T, _ int, err error) (T, error) { return v, err }
