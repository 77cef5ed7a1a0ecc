package bloom

import (
	"time"

	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/internal/panes"
)

// now returns the time if there is a window. Otherwise the time does not matter.
func (r *Rotating) now() time.Time {
	if r.window == 0 {
		return time.Time{}
	}
	return time.Now()
}

// span returns the maximum time for which a pane takes keys.
func (r *Rotating) span() int64 { return int64(r.window) / int64(r.panes-1) }

// due returns how many panes should have begun by now.
func (r *Rotating) due(now time.Time) uint64 {
	if at := panes.Nano(now); r.begun && at > r.start {
		return (uint64(at) - uint64(r.start)) / uint64(r.span())
	}
	return 0
}

// live returns how many panes have not expired.
func (r *Rotating) live(now time.Time) uint64 { return r.panes - min(r.due(now), r.panes) }

// advanceTo begins the panes that are due. If all keys have expired, it clears
// everything at once.
func (r *Rotating) advanceTo(now time.Time) {
	if r.window == 0 {
		return
	}
	due := r.due(now)
	if due >= r.panes {
		r.Reset()
	}
	if !r.begun {
		r.begun = true
		r.start = panes.Nano(now)
		return
	}
	for range due {
		r.rotate(r.start + r.span())
	}
}

// rotate makes the oldest pane the newest, beginning at start. If the clock was set
// back, it keeps the previous time.
func (r *Rotating) rotate(start int64) {
	r.sweepSome(r.blocks)
	r.newest = r.oldest()
	r.fill, r.swept = 0, 0
	if r.begun {
		r.start = max(start, r.start)
	}
}

// oldest returns the oldest pane, which follows the newest one in the ring.
func (r *Rotating) oldest() uint64 {
	if r.newest+1 < r.panes {
		return r.newest + 1
	}
	return 0
}

// sweepSome clears the next n blocks of the oldest pane, or the rest if there are
// fewer.
func (r *Rotating) sweepSome(n uint64) {
	step := r.panes * blockWords
	for at := r.swept*step + r.oldest()*blockWords; n > 0 && at < uint64(len(r.words)); n-- {
		*(*[blockWords]uint64)(r.words[at:]) = [blockWords]uint64{}
		at += step
		r.swept++
	}
}

// group returns the blocks for a mixed hash in all panes.
func (r *Rotating) group(h uint64) []uint64 {
	step := r.panes * blockWords
	i := (h >> 32) * r.blocks >> 32 * step
	return r.words[i : i+step]
}

// find reports whether a pane has the key.
func (r *Rotating) find(h uint64) bool {
	h = hash64.Mix(h, saltBloom)
	return containsAny(r.group(h), h)
}

// findLive reports whether one of the live newest panes has the key.
func (r *Rotating) findLive(h, live uint64) bool {
	h = hash64.Mix(h, saltBloom)
	group := r.group(h)
	for age := range live {
		if containsAnyGo(r.block(group, age), h) {
			return true
		}
	}
	return false
}

// block returns the block of a group in the pane of that age, which is 0 for the newest one.
func (r *Rotating) block(group []uint64, age uint64) []uint64 {
	g := r.newest + r.panes - age
	if g >= r.panes {
		g -= r.panes
	}
	return group[g*blockWords:][:blockWords]
}

// set adds the key to the newest pane and reports whether it was new there.
func (r *Rotating) set(group []uint64, h uint64) bool {
	m0, m1, m2, m3 := masks(uint32(h))
	w := group[r.newest*blockWords:][:blockWords]
	missing := m0&^w[0] | m1&^w[1] | m2&^w[2] | m3&^w[3]
	w[0] |= m0
	w[1] |= m1
	w[2] |= m2
	w[3] |= m3
	return missing != 0
}
