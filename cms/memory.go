package cms

import (
	"fmt"
	"math"
)

// Memory returns how many bytes the counters of a sketch from [New] take.
// WithWideCounters doubles them. A [Concurrent] takes the same, and 16 KiB more if it is
// conservative.
func Memory(epsilon, delta float64) (uint64, error) {
	width, depth, err := sizeFor(epsilon, delta)
	if err != nil {
		return 0, err
	}
	return width * depth * narrowBytes, checkSize(width, depth, narrowBytes)
}

// Epsilon returns the smallest epsilon for which a sketch from [New] takes at most the
// given number of bytes.
func Epsilon(bytes uint64, delta float64) (float64, error) {
	_, depth, err := sizeFor(0.5, delta)
	if err != nil {
		return 0, err
	}
	width := min(usable(bytes)/(depth*narrowBytes), maxWidth)
	if width < 3 { // epsilon would be 1 or more
		return 0, fmt.Errorf("cms: memory is %d bytes, want at least %d for %d rows", bytes, 3*depth*narrowBytes, depth)
	}
	return epsilonFor(width), nil
}

// usable returns the part of the memory that counters may take.
func usable(bytes uint64) uint64 { return min(bytes, maxBytes, math.MaxInt) }

// epsilonFor returns the smallest epsilon for which a sketch has rows of that width.
func epsilonFor(width uint64) float64 {
	e := epsilon(width)
	for math.Ceil(math.E/e) > float64(width) { // undo rounding errors
		e = math.Nextafter(e, 1)
	}
	return e
}

// CountersFor returns the number to pass to WithCounters so that a [TopK] finds the keys whose
// count, after total additions, is minCount or more. To find the 100 most frequent keys, pass the
// count of the 100th. Nothing is missing if [TopK.MinCount] is below minCount afterwards. If
// thousands of other keys have almost that count, more counters are necessary.
//
// For example, the top 100 of 50,000 keys with a Zipf exponent of 0.5 get 4,425 counters. The default of 1,024
// finds only 46 of these keys.
func CountersFor(total, minCount uint64) (int, error) {
	if minCount == 0 || minCount > total {
		return 0, fmt.Errorf("cms: minCount is %d, want 1 to the total, %d", minCount, total)
	}
	n := (total-1)/minCount + 1
	if n > maxCounters || n > math.MaxInt {
		return 0, fmt.Errorf("cms: a count of %d in %d needs %d counters, want at most 2^32", minCount, total, n)
	}
	return int(max(n, minCounters)), nil
}
