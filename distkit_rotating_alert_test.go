package distkit_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests follow the advice in bloom.Rotating's comment on detecting early expiration.

const (
	dedupCapacity = 20_000
	dedupWindow   = 24 * time.Hour
)

// monitoredFilter deduplicates a stream of distinct keys, and checks the alert and the oldest keys as it goes.
type monitoredFilter struct {
	filter *bloom.Rotating
	count  *hll.Window
	now    time.Time
	first  uint64      // the first key; the rest are consecutive
	added  []time.Time // by key
	oldest int         // index of the oldest key within the window

	// These are the numbers of keys that had been added at the first alert and the first early expiration, or 0.
	alertedAt, forgotAt int
}

func newMonitoredFilter(t *testing.T, seed uint64) *monitoredFilter {
	filter, err := bloom.NewRotating(dedupCapacity, 0.001, bloom.WithWindow(dedupWindow))
	require.NoError(t, err)
	count, err := hll.NewWindow(14, dedupWindow)
	require.NoError(t, err)
	start := time.Date(2026, 5, 1, int(seed), 0, 0, 0, time.UTC)
	return &monitoredFilter{filter: filter, count: count, now: start, first: seed << 32}
}

// add spreads new keys evenly over d.
func (m *monitoredFilter) add(keys int, d time.Duration) {
	for range keys {
		m.now = m.now.Add(d / time.Duration(keys))
		key := m.first + uint64(len(m.added))
		m.filter.AddHashAt(m.now, key)
		m.count.AddHashAt(m.now, key)
		m.added = append(m.added, m.now)
		if len(m.added)%50 == 0 {
			m.check()
		}
	}
}

func (m *monitoredFilter) check() {
	if m.alertedAt == 0 && m.count.EstimateAt(m.now) >= dedupCapacity*95/100 {
		m.alertedAt = len(m.added)
	}
	for m.now.Sub(m.added[m.oldest]) >= dedupWindow {
		m.oldest++
	}
	for i := m.oldest; m.forgotAt == 0 && i < min(m.oldest+20, len(m.added)); i++ {
		if !m.filter.ContainsHashAt(m.now, m.first+uint64(i)) {
			m.forgotAt = len(m.added)
		}
	}
}

func TestRotatingAlertPrecedesEarlyExpiration(t *testing.T) {
	for name, traffic := range map[string]func(*monitoredFilter){
		"steady overload": func(m *monitoredFilter) { m.add(3*dedupCapacity, 2*dedupWindow) },
		"growth": func(m *monitoredFilter) {
			for percent := 70; percent <= 130; percent += 15 {
				m.add(dedupCapacity*percent/100, dedupWindow)
			}
		},
		// This is the closest case, because only the burst counts toward the alert.
		"burst": func(m *monitoredFilter) {
			m.add(20, dedupWindow+2*time.Hour)
			m.add(dedupCapacity*11/10, time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range testkit.Seeds(t, uint64(10)) {
				m := newMonitoredFilter(t, seed)
				traffic(m)
				require.NotZero(t, m.forgotAt, "no key expired early")
				require.NotZero(t, m.alertedAt, "no alert")
				require.Less(t, m.alertedAt, m.forgotAt)
			}
		})
	}
}

func TestRotatingAlertWithinCapacity(t *testing.T) {
	for percent, alerts := range map[int]bool{80: false, 87: true} {
		m := newMonitoredFilter(t, 0)
		m.add(3*dedupCapacity*percent/100, 3*dedupWindow)
		assert.Equal(t, alerts, m.alertedAt > 0, "alert at %d%% of capacity", percent)
		assert.Zero(t, m.forgotAt)
	}
}

// An overloaded filter rotates faster, so its own estimates peak at about the same values.
func TestRotatingEstimatesHideOverload(t *testing.T) {
	peaks := func(keysPerWindow int) (count, rate float64) {
		m := newMonitoredFilter(t, 0)
		for range 3 * 48 {
			m.add(keysPerWindow/48, dedupWindow/48)
			count = max(count, m.filter.EstimatedCountAt(m.now))
			rate = max(rate, m.filter.EstimatedFPRAt(m.now))
		}
		return count, rate
	}
	fullCount, fullRate := peaks(dedupCapacity)
	count, rate := peaks(dedupCapacity * 3 / 2)
	assert.InEpsilon(t, fullCount, count, 0.05)
	assert.InEpsilon(t, fullRate, rate, 0.2)
}
