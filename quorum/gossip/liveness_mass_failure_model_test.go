package gossip

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// ModelMassFailure estimates the results of TestMassFailure, in which a third of n members fail
// simultaneously. It returns the time until one table has detected all failures, and the number of
// bytes that observer names add to that table's largest message.
//
// Ten thousand real tables would have 100 million entries and need 80 GB. The model needs only 13
// bytes per entry, because all members start together, tick in lockstep and fail at most once. It
// uses the package's failure detector and suspicion timeout.
func ModelMassFailure(n int) (found time.Duration, reports int) {
	m := newFailureModel(n)
	for range 40 {
		m.round()
	}
	for i := range n / 3 {
		m.dead[3*i+1] = true
	}
	failed := m.now
	for down := 0; down < n/3; {
		m.round()
		bytes := 0
		down, bytes = m.view(0)
		reports = max(reports, bytes)
	}
	return time.Duration(m.now-failed) * time.Second, reports
}

type failureModel struct {
	config
	n       int
	now     int // seconds
	rng     *rand.Rand
	dead    []bool
	entries []modelEntry // node i's entry for node j is at index i*n+j
}

// modelEntry is one node's view of another.
type modelEntry struct {
	heartbeat    uint8
	last         uint8     // arrival time of the last heartbeat, in seconds
	gaps, sumGap uint8     // count and sum of the gaps between heartbeats
	since        uint8     // time of the first suspicion, in seconds
	by           [4]uint16 // each observer's index plus 1, ascending and padded with zeros
}

func newFailureModel(n int) *failureModel {
	m := &failureModel{config: defaults(), n: n, rng: rand.New(rand.NewPCG(1, 2)), dead: make([]bool, n), entries: make([]modelEntry, n*n)}
	if err := m.check(); err != nil || m.maxObservers() != len(modelEntry{}.by) {
		panic(fmt.Sprint("the model requires maxObservers to be 4: ", err))
	}
	return m
}

func (m *failureModel) row(i int) []modelEntry { return m.entries[i*m.n : (i+1)*m.n] }

// round simulates one interval, in which each running member ticks and exchanges with a random
// peer.
func (m *failureModel) round() {
	m.now++
	for i := range m.n {
		if m.dead[i] {
			continue
		}
		row := m.row(i)
		row[i].heartbeat++
		row[i].by = [4]uint16{}
		for j := range row {
			if e := &row[j]; j != i && m.silent(e) {
				m.report(e, uint16(i+1))
			}
		}
		if j := m.rng.IntN(m.n); j != i && !m.dead[j] {
			m.exchange(i, j)
		}
	}
}

// silent reports whether the failure detector suspects e's node.
func (m *failureModel) silent(e *modelEntry) bool {
	if float64(m.now-int(e.last))*log10e < m.threshold { // fast path: the mean gap is at least one second
		return false
	}
	d := detector{last: time.Unix(int64(e.last), 0), sum: uint64(e.sumGap) * uint64(time.Second/gapUnit), gaps: dummyGaps[:e.gaps]}
	return d.phi(time.Unix(int64(m.now), 0), m.interval) >= m.threshold
}

var dummyGaps [256]uint32 // phi uses only the slice's length

func (m *failureModel) report(e *modelEntry, observer uint16) {
	if e.by[0] == 0 {
		e.since = uint8(m.now)
	}
	for k, o := range e.by {
		switch {
		case o == observer:
			return
		case o == 0 || o > observer:
			copy(e.by[k+1:], e.by[k:])
			e.by[k] = observer
			return
		}
	}
}

func (m *failureModel) exchange(a, b int) {
	ours, theirs := m.row(a), m.row(b)
	for j := range ours {
		x, y := &ours[j], &theirs[j]
		if x.heartbeat != y.heartbeat || x.by != y.by {
			m.merge(x, y, j, a)
			m.merge(y, x, j, b)
		}
	}
}

// merge merges y into x. Both are entries for node j, and x belongs to node self.
func (m *failureModel) merge(x, y *modelEntry, j, self int) {
	if j == self || x.heartbeat > y.heartbeat {
		return
	}
	if y.heartbeat > x.heartbeat {
		if x.heartbeat > 0 && !m.silent(x) {
			x.gaps++
			x.sumGap += uint8(m.now) - x.last
		}
		x.heartbeat = y.heartbeat
		x.last = uint8(m.now)
		x.by = [4]uint16{}
	}
	for _, observer := range y.by {
		if observer > 0 && int(observer) != self+1 {
			m.report(x, observer)
		}
	}
}

// view returns the number of nodes that node i considers down, and the encoded size of the observer
// names in its table.
func (m *failureModel) view(i int) (down, reports int) {
	for _, e := range m.row(i) {
		k := 0
		for _, observer := range e.by {
			if observer > 0 {
				k++
				reports += len(appendText(nil, fmt.Sprint("node-", observer-1)))
			}
		}
		if k >= m.observers && time.Duration(m.now-int(e.since))*time.Second >= m.timeout(k, m.observers, m.n-1) {
			down++
		}
	}
	return down, reports
}
