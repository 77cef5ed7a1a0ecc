package hll

import (
	"fmt"
	"math"
)

// Kind is a type of sketch for [Memory] and [RelativeError].
type Kind string

// These are the kinds of sketches. KindWindow is a [Window] with 8 panes, the default.
// For a [Concurrent] use KindSketch.
const (
	KindSketch    Kind = "Sketch"
	KindExaLogLog Kind = "ExaLogLog"
	KindWindow    Kind = "Window"
	KindRedis     Kind = "Redis"
)

// sizing describes the sketches of a kind.
type sizing struct {
	minP, maxP int     // the range of precisions
	constant   float64 // the relative standard error with one register
	bytes      uint64  // memory of one register
}

func (k Kind) sizing() (sizing, error) {
	switch k {
	case KindSketch:
		return sizing{MinPrecision, MaxPrecision, rawError, 1}, nil
	case KindExaLogLog:
		return sizing{minExaPrecision, maxExaPrecision, exaError, 4}, nil
	case KindWindow: // one sketch for each pane, and one for their union
		return sizing{MinPrecision, MaxPrecision, rawError, defaultPanes + 1}, nil
	case KindRedis:
		return sizing{redisPrecision, redisPrecision, rawError, 1}, nil
	}
	return sizing{}, fmt.Errorf("hll: kind of sketch is %q, want Sketch, ExaLogLog, Window or Redis", k)
}

// error returns the relative standard error at a precision.
func (s sizing) error(p int) float64 { return s.constant / math.Sqrt(float64(uint64(1)<<p)) }

// Memory returns how many bytes a sketch with a relative standard error of at most
// relativeError takes, and its precision. With few keys it takes less. WithMartingale,
// which lowers the error, is not considered.
func Memory(kind Kind, relativeError float64) (bytes uint64, precision int, err error) {
	s, err := kind.sizing()
	if err != nil {
		return 0, 0, err
	}
	for p := s.minP; p <= s.maxP; p++ {
		if s.error(p) <= relativeError {
			return s.bytes << p, p, nil
		}
	}
	return 0, 0, fmt.Errorf("hll: relative error is %g, want at least %.4g", relativeError, s.error(s.maxP))
}

// RelativeError returns the lowest relative standard error of a sketch that takes at most
// the given number of bytes, and the precision for it. It is the reverse of [Memory].
func RelativeError(kind Kind, bytes uint64) (relativeError float64, precision int, err error) {
	s, err := kind.sizing()
	if err != nil {
		return 0, 0, err
	}
	for p := s.maxP; p >= s.minP; p-- {
		if s.bytes<<p <= bytes {
			return s.error(p), p, nil
		}
	}
	return 0, 0, fmt.Errorf("hll: memory is %d bytes, want at least %d", bytes, s.bytes<<s.minP)
}

// Precision returns the lowest precision at which the relative standard error of a
// [Sketch] is at most relativeError. For 0.01, which is 1 %, it returns 14. It returns
// an error for less than 0.2 %, the error at MaxPrecision. [Memory] does the same for
// other types.
func Precision(relativeError float64) (int, error) {
	_, precision, err := Memory(KindSketch, relativeError)
	return precision, err
}

// PrecisionIn returns the highest precision of a [Sketch] that takes at most the given
// number of bytes, and its relative standard error. [RelativeError] does the same for other
// types.
func PrecisionIn(bytes uint64) (precision int, relativeError float64, err error) {
	relativeError, precision, err = RelativeError(KindSketch, bytes)
	return precision, relativeError, err
}

func precisionError(p int) float64 { return rawError / math.Sqrt(float64(uint64(1)<<p)) }
