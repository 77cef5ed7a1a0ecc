package bloom

import (
	"log/slog"
	"math"

	"github.com/distkit/distkit/internal/summary"
)

// logValue describes a filter whose bits reveal its number of keys and its
// false-positive rate.
func logValue(sizeBytes int, count, rate func() float64) slog.Value {
	if sizeBytes == 0 {
		return slog.GroupValue()
	}
	return slog.GroupValue(slog.Uint64("keys", uint64(count()+0.5)), summary.Error("fpr", rate()), slog.Int("bytes", sizeBytes))
}

// LogValue returns the estimated number of keys, the false-positive rate and the memory,
// for log/slog.
func (f *Filter) LogValue() slog.Value {
	if f == nil {
		return summary.Nil
	}
	return logValue(f.SizeBytes(), f.EstimatedCount, f.EstimatedFPR)
}

// String returns the same values as LogValue, in one line such as
// bloom.Filter(keys=1234 fpr=0.992 % bytes=1664). For an unexported field of a struct,
// fmt calls no methods and prints all the memory, so print a pointer to the field
// instead.
func (f filter) String() string {
	return summary.String("bloom.Filter", (&Filter{filter: f}).LogValue())
}

// LogValue returns the estimated number of keys, the false-positive rate and the memory,
// for log/slog.
func (c *Concurrent) LogValue() slog.Value {
	if c == nil {
		return summary.Nil
	}
	return logValue(c.SizeBytes(), c.EstimatedCount, c.EstimatedFPR)
}

// String returns the same values as LogValue, in one line.
func (c *Concurrent) String() string { return summary.String("bloom.Concurrent", c.LogValue()) }

// LogValue returns the estimated number of keys, the false-positive rate and the memory,
// for log/slog.
func (c *Classic) LogValue() slog.Value {
	if c == nil {
		return summary.Nil
	}
	return logValue(c.SizeBytes(), c.EstimatedCount, c.EstimatedFPR)
}

// String returns the same values as LogValue, in one line. See [Filter.String] for the
// fields of structs.
func (c classic) String() string {
	return summary.String("bloom.Classic", (&Classic{classic: c}).LogValue())
}

// LogValue returns the estimated number of keys, the false-positive rate and the memory,
// for log/slog.
func (c *Counting) LogValue() slog.Value {
	if c == nil {
		return summary.Nil
	}
	return logValue(c.SizeBytes(), c.EstimatedCount, c.EstimatedFPR)
}

// String returns the same values as LogValue, in one line. See [Filter.String] for the
// fields of structs.
func (c counting) String() string {
	return summary.String("bloom.Counting", (&Counting{counting: c}).LogValue())
}

// LogValue returns the false-positive rate and the memory, for log/slog.
func (s *Static) LogValue() slog.Value {
	if s == nil {
		return summary.Nil
	}
	if s.width == 0 {
		return slog.GroupValue()
	}
	return slog.GroupValue(summary.Error("fpr", math.Ldexp(1, -int(s.width))), slog.Int("bytes", s.SizeBytes()))
}

// String returns the same values as LogValue, in one line. See [Filter.String] for the
// fields of structs.
func (s static) String() string {
	return summary.String("bloom.Static", (&Static{static: s}).LogValue())
}

// LogValue returns the estimated number of keys, the false-positive rate and the memory,
// for log/slog.
func (s *Scalable) LogValue() slog.Value {
	if s == nil {
		return summary.Nil
	}
	return logValue(s.SizeBytes(), s.EstimatedCount, s.EstimatedFPR)
}

// String returns the same values as LogValue, in one line. See [Filter.String] for the
// fields of structs.
func (s scalable) String() string {
	return summary.String("bloom.Scalable", (&Scalable{scalable: s}).LogValue())
}

// LogValue returns the duration of the window, if there is one, the estimated number of keys,
// the false-positive rate and the memory, for log/slog.
func (r *Rotating) LogValue() slog.Value {
	if r == nil {
		return summary.Nil
	}
	all := logValue(r.SizeBytes(), r.EstimatedCount, r.EstimatedFPR)
	if r.window == 0 {
		return all
	}
	return slog.GroupValue(append([]slog.Attr{slog.Duration("window", r.window)}, all.Group()...)...)
}

// String returns the same values as LogValue, in one line. See [Filter.String] for the
// fields of structs.
func (r rotating) String() string {
	return summary.String("bloom.Rotating", (&Rotating{rotating: r}).LogValue())
}
