package cms

import "fmt"

// WindowMemory returns the size in bytes of a [Window] with the given number of panes. A Window has
// 8 panes by default. The size roughly doubles if the counters widen; see [Sketch].
func WindowMemory(epsilon, delta float64, panes int) (uint64, error) {
	if err := checkPanes(panes); err != nil {
		return 0, err
	}
	width, depth, err := sizeFor(epsilon, delta)
	if err != nil {
		return 0, err
	}
	return windowBytes(width, depth, uint64(panes)), checkSize(width, depth, uint64(panes)*narrowBytes)
}

// WindowEpsilon is the inverse of [WindowMemory]. It returns the smallest epsilon for which a
// [Window] with that many panes fits in the given number of bytes.
func WindowEpsilon(bytes uint64, delta float64, panes int) (float64, error) {
	if err := checkPanes(panes); err != nil {
		return 0, err
	}
	_, depth, err := sizeFor(0.5, delta)
	if err != nil {
		return 0, err
	}
	n := uint64(panes)
	if minBytes := windowBytes(3, depth, n); bytes < minBytes { // epsilon would be 1 or more
		return 0, fmt.Errorf("cms: memory is %d bytes, want at least %d for %d panes of %d rows", bytes, minBytes, panes, depth)
	}
	// Each position uses 4 bytes per pane, plus half a byte for its share of clearedTo.
	width := min(2*(usableBytes(bytes)-8*n)/(depth*(8*n+1)), maxWidth)
	if windowBytes(width, depth, n) > bytes { // the block count is rounded up
		width--
	}
	return epsilonFor(width), nil
}

func checkPanes(n int) error {
	if n < minPanes || n > maxPanes {
		return fmt.Errorf("cms: number of panes is %d, want %d to %d", n, minPanes, maxPanes)
	}
	return nil
}

// windowBytes returns the size in bytes of a Window's counters, clearedTo and totals.
func windowBytes(width, depth, panes uint64) uint64 {
	n := width * depth
	return n*panes*narrowBytes + (n+blockSize-1)/blockSize*8 + 8*panes
}
