package vclock_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/distkit/distkit/vclock"
)

// Two replicas write independently, then b merges a's clock.
func ExampleClock() {
	var a, b vclock.Clock
	a = a.Tick("a")
	b = b.Tick("b")
	fmt.Println(a, b, a.Compare(b))

	b = b.Merge(a).Tick("b")
	fmt.Println(a, b, a.Compare(b))
	fmt.Println(b.Contains(vclock.Dot{ID: "a", N: 1}), b.Contains(vclock.Dot{ID: "a", N: 2}))
	// Output:
	// {"a":1} {"b":1} concurrent
	// {"a":1} {"a":1, "b":2} before
	// true false
}

// Sort log lines from three servers by the sum of their counters, so that causes precede effects.
func ExampleClock_All() {
	type line struct {
		text  string
		clock vclock.Clock
	}
	var web, db, mail vclock.Clock
	web = web.Tick("web")
	request := line{"web: request", web}
	db = db.Merge(web).Tick("db")
	query := line{"db: query", db}
	mail = mail.Tick("mail")
	start := line{"mail: start", mail}
	web = web.Merge(db).Tick("web")
	answer := line{"web: response", web}
	lines := []line{answer, query, start, request}

	events := func(c vclock.Clock) (sum uint64) {
		for _, n := range c.All() {
			sum += n
		}
		return sum
	}
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Compare(events(a.clock), events(b.clock)) })
	for _, l := range lines {
		fmt.Println(l.text, l.clock)
	}
	fmt.Println("query and start are", query.clock.Compare(start.clock))
	// Output:
	// mail: start {"mail":1}
	// web: request {"web":1}
	// db: query {"db":1, "web":1}
	// web: response {"db":1, "web":2}
	// query and start are concurrent
}

// Equal clocks compare equal with ==, regardless of how they were built.
func ExampleClock_mapKey() {
	x, _ := vclock.Make(vclock.Dot{ID: "b", N: 2}, vclock.Dot{ID: "a", N: 1}, vclock.Dot{ID: "c", N: 0})
	y := vclock.Clock{}.Tick("b").Tick("a").Tick("b")
	fmt.Println(x == y)

	cache := map[vclock.Clock]string{x: "rendered"}
	fmt.Println(cache[y])
	// Output:
	// true
	// rendered
}

// Round-trip a causal context through a client as a token.
func ExampleClock_MarshalText() {
	token, _ := vclock.Clock{}.Tick("a").Tick("b").Tick("b").MarshalText()
	fmt.Printf("X-Context: %s\n", token)

	var c vclock.Clock
	fmt.Println(c.UnmarshalText(token), c)
	fmt.Println(c.UnmarshalText([]byte("AXTjNDsBYQEBYgM")))
	// Output:
	// X-Context: AXTjNDsBYQEBYgI
	// <nil> {"a":1, "b":2}
	// vclock: corrupt encoding: checksum of clock does not match
}

// Prune a retired actor once all replicas have seen its last event.
func ExampleClock_Without() {
	last := vclock.Dot{ID: "gone", N: 7}
	x, _ := vclock.Make(last, vclock.Dot{ID: "x", N: 3})
	y, _ := vclock.Make(last, vclock.Dot{ID: "y", N: 5})
	if stable := x.Meet(y); stable.Contains(last) {
		x, y = x.Without("gone"), y.Without("gone")
	}
	fmt.Println(x, y)
	// Output:
	// {"x":3} {"y":5}
}

func ExampleMake() {
	c, err := vclock.Make(vclock.Dot{ID: "b", N: 2}, vclock.Dot{ID: "a", N: 1})
	fmt.Println(c, err)
	_, err = vclock.Make(vclock.Dot{ID: "a", N: 1}, vclock.Dot{ID: "a", N: 2})
	fmt.Println(err)
	// Output:
	// {"a":1, "b":2} <nil>
	// vclock: id "a" occurs twice, want once
}

func ExampleDot() {
	seen := vclock.Clock{}.Tick("a").Tick("a")
	for _, d := range []vclock.Dot{{ID: "a", N: 2}, {ID: "a", N: 3}} {
		fmt.Println(d, seen.Contains(d))
	}
	// Output:
	// {a 2} true
	// {a 3} false
}

// Decide how to handle an incoming version.
func ExampleOrdering() {
	have := vclock.Clock{}.Tick("a").Tick("b")
	for _, got := range []vclock.Clock{have.Tick("b"), have, {}, vclock.Clock{}.Tick("c")} {
		switch got.Compare(have) {
		case vclock.After:
			fmt.Println("replace")
		case vclock.Equal, vclock.Before:
			fmt.Println("ignore")
		case vclock.Concurrent:
			fmt.Println("conflict")
		}
	}
	// Output:
	// replace
	// ignore
	// ignore
	// conflict
}

// In this textbook scenario, server Sx writes D1 and D2, then Sy and Sz write D3 and D4
// concurrently. Sx resolves the conflict by writing D5.
func ExampleSiblings() {
	var sx vclock.Siblings[string]
	sx, _ = sx.Put(vclock.Clock{}, "Sx", "D1")
	sx, _ = sx.Put(sx.Context(), "Sx", "D2")

	sy, sz := sx, sx     // Sy and Sz each store a copy
	read := sx.Context() // two clients read D2
	sy, _ = sy.Put(read, "Sy", "D3")
	sz, _ = sz.Put(read, "Sz", "D4")
	fmt.Println("D3", sy.Context(), "D4", sz.Context(), sy.Compare(sz))

	sx = sy.Merge(sz)
	for dot, value := range sx.All() {
		fmt.Println(value, "by", dot)
	}
	sx = sx.Reconcile("Sx", func(vs []string) string { return "D5, from " + strings.Join(vs, " and ") })
	for value := range sx.Values() {
		fmt.Println(value, sx.Context())
	}
	// Output:
	// D3 {"Sx":2, "Sy":1} D4 {"Sx":2, "Sz":1} concurrent
	// D3 by {Sy 1}
	// D4 by {Sz 1}
	// D5, from D3 and D4 {"Sx":3, "Sy":1, "Sz":1}
}

// A delete removes only the values that the client had read.
func ExampleSiblings_Discard() {
	var s vclock.Siblings[string]
	s, _ = s.Put(vclock.Clock{}, "a", "old")
	read := s.Context()
	late, _ := s.Put(read, "b", "new")

	gone := s.Discard(read)
	fmt.Println(gone.Len(), gone.Context(), gone.Compare(s), gone.Equal(s))
	back := gone.Merge(s)
	fmt.Println(back.Len())
	for v := range gone.Merge(late).Values() {
		fmt.Println(v)
	}
	// Output:
	// 0 {"a":1} equal false
	// 0
	// new
}

// Resolve a conflict with last writer wins, discarding the other values.
func ExampleSiblings_Latest() {
	type entry struct {
		at   int
		text string
	}
	var s vclock.Siblings[entry]
	s, _ = s.Put(vclock.Clock{}, "a", entry{10, "first"})
	s, _ = s.Put(vclock.Clock{}, "b", entry{12, "second"})
	newest, _ := s.Latest(func(a, b entry) bool { return a.at > b.at })
	s, _ = s.Put(s.Context(), "a", newest)
	for v := range s.Values() {
		fmt.Println(v.text, s.Context())
	}
	// Output:
	// second {"a":2, "b":1}
}

func ExampleAppendSiblings() {
	var s vclock.Siblings[string]
	s, _ = s.Put(vclock.Clock{}, "a", "milk")
	s, _ = s.Put(vclock.Clock{}, "b", "eggs")
	data, _ := vclock.AppendSiblings(nil, s, func(b []byte, v string) ([]byte, error) { return append(b, v...), nil })
	back, err := vclock.DecodeSiblings(data, func(b []byte) (string, error) { return string(b), nil })
	fmt.Println(len(data), back.Equal(s), err)
	// Output:
	// 24 true <nil>
}

func ExampleNewActor() {
	id := vclock.NewActor("cart-1")
	fmt.Println(strings.HasPrefix(id, "cart-1~"), len(id), id != vclock.NewActor("cart-1"))
	// Output:
	// true 20 true
}

// The receiver advances its clock past the sender's timestamp.
func ExampleLamport() {
	var a, b vclock.Lamport
	a.Tick()
	sent := a.Tick()
	received, err := b.Observe(sent)
	fmt.Println(sent, received, err)

	_, err = b.Observe(1 << 63) // implausibly far ahead
	fmt.Println(b.Last(), err)
	// Output:
	// 2 3 <nil>
	// 3 vclock: remote clock is too far ahead: time is 9223372036854775808, want at most 2^40 past 3
}

// A reply that arrives early is buffered until the question has been delivered.
func ExampleCausal() {
	ann, _ := vclock.NewCausal[string]("ann", 100)
	bob, _ := vclock.NewCausal[string]("bob", 100)
	eve, _ := vclock.NewCausal[string]("eve", 100)

	question := ann.Send()
	_, _ = bob.Receive("ann", question, "lunch?")
	answer := bob.Send()

	now, _ := eve.Receive("bob", answer, "at noon")
	fmt.Println(now, eve.Len())
	now, _ = eve.Receive("ann", question, "lunch?")
	fmt.Println(now, eve.Len())
	// Output:
	// [] 1
	// [lunch? at noon] 0
}

// Two phones edit a shopping cart offline. Siblings are tracked per item, so the milk that Ann
// removes does not reappear when the phones sync.
func ExampleSiblings_shoppingCart() {
	type cart map[string]vclock.Siblings[int] // the quantity of each item
	put := func(c cart, phone, item string, n int) {
		c[item], _ = c[item].Put(c[item].Context(), phone, n)
	}
	remove := func(c cart, item string) {
		c[item] = c[item].Discard(c[item].Context())
	}
	merge := func(to, from cart) {
		for item, quantities := range from {
			to[item] = to[item].Merge(quantities)
		}
	}

	ann, bob := cart{}, cart{}
	put(ann, "ann", "milk", 1)
	put(ann, "ann", "eggs", 6)
	merge(bob, ann) // both phones have milk and eggs

	remove(ann, "milk")       // offline, Ann removes the milk,
	put(bob, "bob", "jam", 1) // and Bob adds jam
	merge(bob, ann)
	merge(ann, bob)

	for _, item := range slices.Sorted(maps.Keys(ann)) {
		for quantity := range ann[item].Values() {
			fmt.Println(item, quantity)
		}
	}
	// Output:
	// eggs 6
	// jam 1
}
