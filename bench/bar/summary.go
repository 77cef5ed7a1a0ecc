package bar

import (
	"fmt"
	"io"
	"slices"
)

// Pick selects a bar of a suite for the summary. Note is printed beside the result. It
// explains the comparison or, if the peer is faster, what distkit does with the extra
// time.
type Pick struct{ Name, Peer, Note string }

// Summarize measures the selected bars of s several times. For each bar, it prints the
// run with the median ratio, and the smallest and the largest ratio. It returns an error
// if the suite does not have a selected bar.
func Summarize(w io.Writer, s Suite, picks []Pick, runs, rounds int) error {
	if len(picks) == 0 {
		return nil
	}
	bars := make([]Bar, len(picks))
	for i, p := range picks {
		at := slices.IndexFunc(s.Bars, func(b Bar) bool { return b.Name == p.Name && b.Peer.Impl == p.Peer })
		if at < 0 {
			return fmt.Errorf("no bar %q against %q in %s", p.Name, p.Peer, s.Package)
		}
		bars[i] = s.Bars[at]
	}
	contests := make([][]contest, len(picks))
	for range runs {
		for i, b := range bars {
			contests[i] = append(contests[i], b.measure(rounds))
		}
	}
	fmt.Fprintf(w, "\n### %s\n\n| what | distkit | peer | ratio | smallest to largest ratio | |\n|---|---|---|---|---|---|\n", s.Package)
	for i, b := range bars {
		all := contests[i]
		slices.SortFunc(all, func(x, y contest) int {
			if x.ours*y.peer < y.ours*x.peer {
				return -1
			}
			return 1
		})
		c := all[len(all)/2]
		fmt.Fprintf(w, "| %s | %s | %s | %s | %s to %s | %s |\n", b.Name, b.ours(c), b.theirs(c), b.ratio(c), b.ratio(all[0]), b.ratio(all[len(all)-1]), picks[i].Note)
	}
	return nil
}
