package cms

import (
	"log/slog"

	"github.com/distkit/distkit/internal/summary"
)

// LogValue returns the number of additions, the error bound and the memory, for
// log/slog.
func (s *Sketch) LogValue() slog.Value {
	if s == nil {
		return summary.Nil
	}
	if s.width == 0 {
		return slog.GroupValue()
	}
	return slog.GroupValue(slog.Uint64("total", s.Total()), slog.Uint64("error", s.ErrorBound()), slog.Int("bytes", s.SizeBytes()))
}

// String returns the same values as LogValue, in one line such as cms.Sketch(total=1234
// error=2 bytes=54380). For an unexported field of a struct, fmt calls no methods and
// prints all the memory, so print a pointer to the field instead.
func (s sketch) String() string {
	return summary.String("cms.Sketch", (&Sketch{sketch: s}).LogValue())
}

// LogValue returns the number of additions, the error bound and the memory, for
// log/slog.
func (c *Concurrent) LogValue() slog.Value {
	if c == nil {
		return summary.Nil
	}
	if c.width == 0 {
		return slog.GroupValue()
	}
	return slog.GroupValue(slog.Uint64("total", c.Total()), slog.Uint64("error", c.ErrorBound()), slog.Int("bytes", c.SizeBytes()))
}

// String returns the same values as LogValue, in one line.
func (c *Concurrent) String() string { return summary.String("cms.Concurrent", c.LogValue()) }

// LogValue returns the number of additions, the error bound and the memory, for
// log/slog.
func (s *Sharded) LogValue() slog.Value {
	if s == nil {
		return summary.Nil
	}
	if len(s.shards) == 0 {
		return slog.GroupValue()
	}
	return slog.GroupValue(slog.Uint64("total", s.Total()), slog.Uint64("error", s.ErrorBound()), slog.Int("bytes", s.SizeBytes()))
}

// String returns the same values as LogValue, in one line.
func (s *Sharded) String() string { return summary.String("cms.Sharded", s.LogValue()) }

// LogValue returns the number of items, the number of all additions, MinCount and the
// memory, for log/slog.
func (t *TopK) LogValue() slog.Value {
	if t == nil {
		return summary.Nil
	}
	if t.k == 0 {
		return slog.GroupValue()
	}
	return slog.GroupValue(slog.Int("items", len(t.slots)), slog.Uint64("total", t.total), slog.Uint64("others", t.rest), slog.Int("bytes", t.SizeBytes()))
}

// String returns the same values as LogValue, in one line. See [Sketch.String] for the
// fields of structs.
func (t topK) String() string {
	return summary.String("cms.TopK", (&TopK{topK: t}).LogValue())
}

// LogValue returns the number of items, the half-life and the memory, for log/slog.
func (t *Trending) LogValue() slog.Value {
	if t == nil {
		return summary.Nil
	}
	if t.k == 0 {
		return slog.GroupValue()
	}
	return slog.GroupValue(slog.Int("items", len(t.slots)), slog.Duration("halfLife", t.HalfLife()), slog.Int("bytes", t.SizeBytes()))
}

// String returns the same values as LogValue, in one line. See [Sketch.String] for the
// fields of structs.
func (t trending) String() string {
	return summary.String("cms.Trending", (&Trending{trending: t}).LogValue())
}

// LogValue returns the number of additions in the window, the error bound, the duration
// and the memory, for log/slog.
func (w *Window) LogValue() slog.Value {
	if w == nil {
		return summary.Nil
	}
	if w.width == 0 {
		return slog.GroupValue()
	}
	return slog.GroupValue(slog.Uint64("total", w.Total()), slog.Uint64("error", w.ErrorBound()),
		slog.Duration("window", w.window), slog.Int("bytes", w.SizeBytes()))
}

// String returns the same values as LogValue, in one line. See [Sketch.String] for the
// fields of structs.
func (w slidingWindow) String() string {
	return summary.String("cms.Window", (&Window{slidingWindow: w}).LogValue())
}
