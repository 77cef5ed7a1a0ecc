package cms

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/internal/panes"
)

// Trending finds the k keys that are most frequent now. It is a [TopK] that forgets: an
// addition counts 1 when it is made, 1/2 after a half-life, 1/4 after two. The score of
// a key is the sum over its additions.
//
// The true score of an item is between Score-Error and Score, and every key with a
// score above [Trending.MinScore] is among the items. Rounding can violate these
// bounds, by a factor of 1e-10 after a million additions of one key in a half-life.
//
// Additions may be late and in any order; each has the weight of its time. Scores refer
// to the given time, or to the newest addition if that is later. Setting the clock back
// does no harm. But if a clock was far ahead, later additions count for little until
// that time or Reset. Times before 1823 or after 2262 count as the nearest time in
// between.
//
// Trending uses forward decay (Cormode, Shkapenyuk, Srivastava and Xu, ICDE 2009):
// later additions weigh more, and a query divides by the weight of its time. So adding
// costs little more than in a TopK, the order of keys does not change with time alone,
// and a query does not read the counters. Once in 500 half-lives, all counters are
// scaled.
//
// Any number of goroutines may query a Trending while none changes it. The zero
// Trending is empty, and you can decode into it. Adding to it panics: use
// [NewTrending].
type Trending struct {
	nocopy.Guard // makes encoders refuse a copy
	trending
}

// trending holds the fields of a Trending.
type trending struct {
	past history // first, because it takes no memory there
	weightSlots
	// Cells, rest, total and the slots hold sums of the weights of [decay]. Cells store
	// them as math.Float64bits, which have the same order for numbers from 0 on.
	cells []uint64
	width uint64
	rest  float64 // upper bound for the keys without a slot
	total float64
	decay
	keyed
}

// Trend is a key with its score. The true score is between Score-Error and Score.
type Trend struct {
	Key          string
	Score, Error float64
}

// NewTrending returns an empty Trending for k items, 1 to 2^24. An addition counts half
// after halfLife, which must be more than 0. NewTrending(100, time.Hour) takes 39 KiB
// and the keys. The options WithCounters and WithSecret apply.
func NewTrending(k int, halfLife time.Duration, opts ...Option) (*Trending, error) {
	c, err := newConfig("NewTrending", optCounters|optSecret, opts)
	if err != nil {
		return nil, err
	}
	if halfLife <= 0 {
		return nil, fmt.Errorf("cms: half-life is %v, want more than 0", halfLife)
	}
	width, err := tailWidth(k, c, wideBytes)
	if err != nil {
		return nil, err
	}
	return &Trending{trending: trending{
		weightSlots: newSlots[float64](k), cells: make([]uint64, tailDepth*width), width: width,
		decay: newDecay(int64(halfLife)), keyed: c.keyed,
	}}, nil
}

// Add counts key once and returns an upper bound of its new score.
func (t *Trending) Add(key []byte) float64 { return addTrend(t, time.Now(), t.Hash(key), key) }

// AddString is like Add for a string key.
func (t *Trending) AddString(key string) float64 {
	return addTrend(t, time.Now(), t.HashString(key), key)
}

// AddHash is like Add for a key with the hash h. See [TopK.AddHash] for h.
func (t *Trending) AddHash(h uint64, key []byte) float64 { return addTrend(t, time.Now(), h, key) }

// AddAt is like Add at the time now.
func (t *Trending) AddAt(now time.Time, key []byte) float64 {
	return addTrend(t, now, t.Hash(key), key)
}

// AddStringAt is like AddString at the time now.
func (t *Trending) AddStringAt(now time.Time, key string) float64 {
	return addTrend(t, now, t.HashString(key), key)
}

// AddHashAt is like AddHash at the time now.
func (t *Trending) AddHashAt(now time.Time, h uint64, key []byte) float64 {
	return addTrend(t, now, h, key)
}

func addTrend[K string | []byte](t *Trending, now time.Time, h uint64, key K) float64 {
	if invariants.Enabled {
		defer t.checkChange(h)
	}
	if t.k == 0 {
		panic("cms: Add to a zero Trending, make one with NewTrending")
	}
	weight := t.arrive(panes.Nano(now))
	t.total = heavier(t.total, weight)
	return t.scoreAt(t.newest, count(t, h, key, weight))
}

// count adds weight to a key and returns an upper bound of its new weight.
func count[K string | []byte](t *Trending, h uint64, key K, weight float64) float64 {
	if s := t.find(h); s != nil {
		s.count = heavier(s.count, weight)
		return s.count
	}
	if !t.full() {
		t.insert(slot[float64]{h, string(key), weight, 0})
		return weight
	}
	x, g := spread(h)
	before := t.bound(x, g)
	sum := heavier(before, weight)
	if sum <= t.smallest() {
		t.decline(x, g, sum)
		return sum
	}
	evicted := t.replace(slot[float64]{h, string(key), sum, before})
	x, g = spread(evicted.hash)
	t.decline(x, g, evicted.count)
	return sum
}

// bound returns an upper bound for the weight of a key without a slot.
func (t *Trending) bound(x, g uint64) float64 {
	return math.Float64frombits(min(lowest(t.cells, t.width, tailDepth, x, g), math.Float64bits(t.rest)))
}

// decline counts a key without a slot, up to sum.
func (t *Trending) decline(x, g uint64, sum float64) {
	raise(t.cells, t.width, tailDepth, x, g, math.Float64bits(sum))
	t.rest = max(t.rest, sum)
}

// weighs returns an upper bound for the weight of a key.
func (t *Trending) weighs(h uint64) float64 {
	if s := t.find(h); s != nil {
		return s.count
	}
	if t.rest == 0 {
		return 0
	}
	return t.bound(spread(h))
}

// Score returns an upper bound of the score of key.
func (t *Trending) Score(key []byte) float64 { return t.ScoreHashAt(time.Now(), t.Hash(key)) }

// ScoreString is like Score for a string key.
func (t *Trending) ScoreString(key string) float64 {
	return t.ScoreHashAt(time.Now(), t.HashString(key))
}

// ScoreHash is like Score for a key with the hash h. See AddHash for h.
func (t *Trending) ScoreHash(h uint64) float64 { return t.ScoreHashAt(time.Now(), h) }

// ScoreAt is like Score at the time now.
func (t *Trending) ScoreAt(now time.Time, key []byte) float64 {
	return t.ScoreHashAt(now, t.Hash(key))
}

// ScoreStringAt is like ScoreString at the time now.
func (t *Trending) ScoreStringAt(now time.Time, key string) float64 {
	return t.ScoreHashAt(now, t.HashString(key))
}

// ScoreHashAt is like ScoreHash at the time now.
func (t *Trending) ScoreHashAt(now time.Time, h uint64) float64 {
	return t.scoreAt(panes.Nano(now), t.weighs(h))
}

// Contains reports whether key is among the items.
func (t *Trending) Contains(key []byte) bool { return t.find(t.Hash(key)) != nil }

// ContainsString is like Contains for a string key.
func (t *Trending) ContainsString(key string) bool { return t.find(t.HashString(key)) != nil }

// ContainsHash is like Contains for a key with the hash h. See AddHash for h.
func (t *Trending) ContainsHash(h uint64) bool { return t.find(h) != nil }

// Items yields the items, at most k, the largest score first and equal scores by key.
// It sorts a copy, so you may change t during the loop.
func (t *Trending) Items() iter.Seq[Trend] { return t.ItemsAt(time.Now()) }

// ItemsAt is like Items at the time now.
func (t *Trending) ItemsAt(now time.Time) iter.Seq[Trend] {
	ordered := slices.Clone(t.slots)
	slices.SortFunc(ordered, func(a, b slot[float64]) int {
		return cmp.Or(cmp.Compare(b.count, a.count), cmp.Compare(a.key, b.key))
	})
	items := make([]Trend, len(ordered))
	at := panes.Nano(now)
	for i, s := range ordered {
		items[i] = Trend{s.key, t.scoreAt(at, s.count), t.scoreAt(at, s.err)}
	}
	return slices.Values(items)
}

// MinScore returns an upper bound of the scores of all keys that are not among the
// items. It is 0 until t has seen more than k keys.
func (t *Trending) MinScore() float64 { return t.MinScoreAt(time.Now()) }

// MinScoreAt is like MinScore at the time now.
func (t *Trending) MinScoreAt(now time.Time) float64 { return t.scoreAt(panes.Nano(now), t.rest) }

// Total returns the sum of the scores of all keys.
func (t *Trending) Total() float64 { return t.TotalAt(time.Now()) }

// TotalAt is like Total at the time now.
func (t *Trending) TotalAt(now time.Time) float64 { return t.scoreAt(panes.Nano(now), t.total) }

// K returns the maximum number of items.
func (t *Trending) K() int { return t.k }

// HalfLife returns the time after which an addition counts half.
func (t *Trending) HalfLife() time.Duration { return time.Duration(t.halfLife) }

// Clone returns an independent copy of t.
func (t *Trending) Clone() *Trending {
	c := &Trending{trending: t.trending}
	c.weightSlots = t.clone()
	c.cells = slices.Clone(t.cells)
	return c
}

// Equal reports whether t and other have the same size, half-life, secret, items and
// scores.
func (t *Trending) Equal(other *Trending) bool {
	return other != nil && t.k == other.k && t.width == other.width && t.decay == other.decay && t.keys.Same(other.keys) &&
		t.rest == other.rest && t.total == other.total && slices.Equal(t.cells, other.cells) && slices.Equal(t.sorted(), other.sorted())
}

// Reset removes all keys and times. t keeps its size, half-life and secret.
func (t *Trending) Reset() {
	t.reset()
	clear(t.cells)
	t.rest = 0
	t.total = 0
	t.decay = decay{halfLife: t.halfLife, rate: t.rate}
}

// SizeBytes returns the size of counters, slots and keys in bytes.
func (t *Trending) SizeBytes() int { return 8*cap(t.cells) + t.slotBytes() }
