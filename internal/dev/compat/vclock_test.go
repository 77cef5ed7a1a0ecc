package compat

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/vclock"
	"github.com/distkit/distkit/vclock/hlc"
	"github.com/distkit/distkit/vclock/itc"
	"github.com/distkit/distkit/vclock/shiviz"
	"github.com/stretchr/testify/require"
)

func vclockSubjects() []subject {
	many := make([]vclock.Dot, 100)
	for i := range many {
		many[i] = vclock.Dot{ID: key(i), N: uint64(i*i*i + 1)}
	}
	var list []subject
	for name, c := range map[string]vclock.Clock{
		"clock":         must(vclock.Make(vclock.Dot{ID: "a", N: 1}, vclock.Dot{ID: "b", N: 300})),
		"clock-empty":   {},
		"clock-many":    must(vclock.Make(many...)),
		"clock-awkward": must(vclock.Make(vclock.Dot{ID: "größe \"quoted\"\n", N: 1 << 62}, vclock.Dot{ID: "\x00", N: 1})),
	} {
		list = append(list, marshalSubjects("vclock/"+name, c, queryClock)...)
	}
	one, two := itc.Seed().Event().Fork()
	three, four := two.Event().Event().Fork()
	joined := must(one.Event().Join(three.Event()))
	for name, s := range map[string]itc.Stamp{
		"stamp": joined, "stamp-seed": itc.Seed(), "stamp-forked": four.Event(), "stamp-anonymous": joined.Peek(),
	} {
		list = append(list, marshalSubjects("vclock/"+name, s, func(out *queryResults, s itc.Stamp) {
			out.add("stamp", s, s.Anonymous(), s.Compare(joined))
			if !s.Anonymous() {
				out.add("after an event", s.Event(), s.Event().Compare(s))
			}
		})...)
	}
	for name, t := range map[string]hlc.Timestamp{
		"timestamp": hlc.TimestampOf(start, 7), "timestamp-zero": 0, "timestamp-last": math.MaxUint64,
	} {
		list = append(list, marshalSubjects("vclock/"+name, t, func(out *queryResults, t hlc.Timestamp) {
			out.add("timestamp", t, t.Time().UTC().Format(time.RFC3339Nano), t.Logical())
		})...)
	}
	return append(list, siblingsBinary(), siblingsJSON(), eventLog())
}

func queryClock(out *queryResults, c vclock.Clock) {
	for id, n := range c.All() {
		out.add("entry", fmt.Sprintf("%q", id), n)
	}
	two := must(vclock.Make(vclock.Dot{ID: "a", N: 2}, vclock.Dot{ID: "c", N: 1}))
	out.add("compared", c.Compare(two), c.Compare(c.Merge(two)), c.Tick("a").Compare(c))
}

// siblings returns a set of three concurrent values, two of which superseded an earlier write.
func siblings() vclock.Siblings[string] {
	var s vclock.Siblings[string]
	s, _ = s.Put(vclock.Clock{}, vclock.ResumeActor("a"), "milk")
	seen := s.Context()
	s, _ = s.Put(vclock.Clock{}, vclock.ResumeActor("a"), "größe\x00")
	s, _ = s.Put(seen, vclock.ResumeActor("b"), "")
	s, _ = s.Put(seen, vclock.ResumeActor("c"), "eggs")
	return s
}

func querySiblings(out *queryResults, s vclock.Siblings[string]) {
	query := func() {
		for d, v := range s.All() {
			out.add("value", d.ID, d.N, fmt.Sprintf("%q", v))
		}
		queryClock(out, s.Context())
	}
	query()
	s, d := s.Put(must(vclock.Make(vclock.Dot{ID: "a", N: 2})), vclock.ResumeActor("a"), "new")
	out.add("after another was put", d.ID, d.N)
	query()
}

func siblingsBinary() subject {
	return subject{
		name: "vclock/siblings-binary",
		write: func(*testing.T) []byte {
			return must(vclock.AppendSiblings(nil, siblings(), func(b []byte, v string) ([]byte, error) { return append(b, v...), nil }))
		},
		query: func(_ *testing.T, encoded []byte, out *queryResults) {
			querySiblings(out, must(vclock.DecodeSiblings(encoded, func(b []byte) (string, error) { return string(b), nil })))
		},
	}
}

func siblingsJSON() subject {
	return subject{
		name:  "vclock/siblings-json",
		write: func(*testing.T) []byte { return must(siblings().MarshalJSON()) },
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			var s vclock.Siblings[string]
			require.NoError(t, s.UnmarshalJSON(encoded))
			querySiblings(out, s)
		},
	}
}

// eventLog returns the subject for a ShiViz log of two processes.
func eventLog() subject {
	return subject{
		name:          "vclock/shiviz",
		unstableBytes: true, // the first release escaped every backslash in event text
		write: func(t *testing.T) []byte {
			var b bytes.Buffer
			b.WriteString(shiviz.Header)
			client := shiviz.New(&b, must(shiviz.NewProcess("client")))
			server := shiviz.New(&b, must(shiviz.NewProcess("server 1%")))
			require.NoError(t, client.Local("begins\nwith \\ two lines"))
			require.NoError(t, server.Receive("got it", must(client.Send("asks"))))
			require.NoError(t, client.Local("waits"))
			return b.Bytes()
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			var events []shiviz.Event
			for e, err := range shiviz.Parse(bytes.NewReader(encoded)) {
				require.NoError(t, err)
				out.add("event", fmt.Sprintf("%q %q", e.Host, e.Text))
				queryClock(out, e.Clock)
				events = append(events, e)
			}
			out.add("sound", shiviz.Check(slices.Values(events)) == nil)
			for x, y := range shiviz.Concurrent(slices.Values(events)) {
				out.add("concurrent", fmt.Sprintf("%q %q", x.Text, y.Text))
			}
		},
	}
}
