package curves

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func overloaded() result {
	late := period{Wait: 150 * time.Millisecond, Work: work{Requests: 15, Calls: 45, Sockets: 60}}
	return result{Load: 2, Requests: 1000, Failed: 10, Goodput: 100, Calls: 3, Late: late}
}

func TestStoredResultTolerance(t *testing.T) {
	c := Curve{Capacity: 100}
	table := c.storedText([][]result{{overloaded()}})
	for name, x := range map[string]struct {
		change func(*result)
		want   string
	}{
		"unchanged":           {func(*result) {}, ""},
		"slightly more calls": {func(r *result) { r.Calls = 3.5 }, ""},
		"a few more failures": {func(r *result) { r.Failed = 25 }, ""},
		"many more failures":  {func(r *result) { r.Failed = 40 }, "at 2x, failed/% has changed from 1 to 4"},
		"less goodput":        {func(r *result) { r.Goodput = 75 }, "at 2x, goodput/% has changed from 100 to 75"},
		"more calls":          {func(r *result) { r.Calls = 3.75 }, "at 2x, calls has changed from 3 to 3.75"},
		"a shorter wait":      {func(r *result) { r.Late.Wait = 100 * time.Millisecond }, "at 2x, wait/ms has changed from 150 to 100"},
		"more open requests":  {func(r *result) { r.Late.Work.Requests = 20 }, "at 2x, open has changed from 15 to 20"},
		"more busy calls":     {func(r *result) { r.Late.Work.Calls = 4500 }, "at 2x, busy has changed from 45 to 4500"},
		"more sockets":        {func(r *result) { r.Late.Work.Sockets = 80 }, "at 2x, sockets has changed from 60 to 80"},
		"a new point":         {func(r *result) { r.Load = 4 }, "the point at 4x is not stored"},
	} {
		r := overloaded()
		x.change(&r)
		require.Equal(t, x.want, strings.Join(c.changes(table, []result{r}, tolerance), "\n"), name)
	}
}

func TestUnstableMetricIsNotStored(t *testing.T) {
	c := Curve{Capacity: 100}
	varied := overloaded()
	varied.Calls = 3.3
	varied.Goodput = 97
	table := c.storedText([][]result{{overloaded(), varied, overloaded()}})
	require.Equal(t, `load  goodput/%  failed/%  wait/ms  calls  open  busy  sockets
2x    100        1         150      -      15    45    60
`, table)

	varied.Calls = 30
	require.Empty(t, c.changes(table, []result{varied}, tolerance))
}
