package cache

import "github.com/distkit/distkit/internal/tinylfu"

// policyMode configures W-TinyLFU's window size and admission rule.
type policyMode struct {
	windowPercent uint64 // window size as a percentage of the capacity
	maxFrequency  uint8  // the victim's frequency is capped at this value
	margin        uint8  // a candidate must beat the victim's frequency by at least this much
}

// segments tracks the target and actual sizes of W-TinyLFU's lists, for wtinylfu and shadowCache.
type segments struct {
	settings policyMode
	sketch   *tinylfu.Sketch // frequency estimates, shared with the adaptive policy that updates them
	capacity uint64
	window   uint64                // target weight of the window, at least 1
	weight   [protected + 1]uint64 // total weight of each list
}

// setMode sets the admission rule and the window size.
func (s *segments) setMode(m policyMode) {
	s.settings = m
	s.window = max(1, s.capacity/100*m.windowPercent+s.capacity%100*m.windowPercent/100)
}

func (s *segments) totalWeight() uint64 {
	return s.weight[recent] + s.weight[main] + s.weight[protected]
}

// protectedLimit returns the maximum weight of the protected list, 80% of the main region.
func (s *segments) protectedLimit() uint64 { return (s.capacity - s.window) / 5 * 4 }

// windowFits reports whether the window has space for another entry of weight w. Weighted entries
// rarely fill the window exactly, so testing for an exactly full window would disable admission.
func (s *segments) windowFits(w uint64) bool { return s.weight[recent]+w <= s.window }
