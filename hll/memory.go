package hll

import (
	"fmt"
	"math"
)

// Kind identifies a sketch type for [Memory] and [RelativeError].
type Kind string

// Sketch kinds. KindWindow is a [Window] with the default 8 panes. Use KindSketch for a
// [Concurrent].
const (
	KindSketch    Kind = "Sketch"
	KindExaLogLog Kind = "ExaLogLog"
	KindWindow    Kind = "Window"
	KindRedis     Kind = "Redis"
)

// sizing holds the parameters that relate a Kind's precision to its error and memory use.
type sizing struct {
	minP, maxP  int     // the valid precision range
	errorFactor float64 // the relative standard error times sqrt(number of registers)
	bytes       uint64  // bytes per register
}

func (k Kind) sizing() (sizing, error) {
	switch k {
	case KindSketch:
		return sizing{MinPrecision, MaxPrecision, rawError, 1}, nil
	case KindExaLogLog:
		return sizing{minExaPrecision, maxExaPrecision, exaError, 4}, nil
	case KindWindow: // one sketch per pane, plus one for their union
		return sizing{MinPrecision, MaxPrecision, rawError, defaultPanes + 1}, nil
	case KindRedis:
		return sizing{redisPrecision, redisPrecision, rawError, 1}, nil
	}
	return sizing{}, fmt.Errorf("hll: sketch kind is %q, want Sketch, ExaLogLog, Window or Redis", k)
}

// error returns the relative standard error at precision p.
func (s sizing) error(p int) float64 { return s.errorFactor / math.Sqrt(float64(uint64(1)<<p)) }

// Memory returns the size in bytes and the precision needed for a relative standard error of at
// most relativeError. A sketch uses less memory while it is sparse. The calculation ignores
// [WithMartingale], which lowers the error.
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

// RelativeError is the inverse of [Memory]. It returns the lowest relative standard error
// achievable in the given number of bytes, and the corresponding precision.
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

// Precision returns the lowest precision at which a [Sketch] has a relative standard error of at
// most relativeError. For example, Precision(0.01) returns 14. It fails if relativeError is below
// 0.2%, the standard error at [MaxPrecision]. For other types, use [Memory].
func Precision(relativeError float64) (int, error) {
	_, precision, err := Memory(KindSketch, relativeError)
	return precision, err
}

// PrecisionIn returns the highest precision at which a [Sketch] fits in the given number of bytes,
// and the resulting relative standard error. For other types, use [RelativeError].
func PrecisionIn(bytes uint64) (precision int, relativeError float64, err error) {
	relativeError, precision, err = RelativeError(KindSketch, bytes)
	return precision, relativeError, err
}

func precisionError(p int) float64 { return rawError / math.Sqrt(float64(uint64(1)<<p)) }
