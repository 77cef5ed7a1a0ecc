package pbs

import (
	"log/slog"

	"github.com/distkit/distkit/internal/summary"
)

// LogValue implements [slog.LogValuer]. It reports the number of simulated trials.
func (p *Prediction) LogValue() slog.Value {
	if p == nil {
		return summary.Nil
	}
	return slog.GroupValue(slog.Int("trials", len(p.read)))
}

// String returns a one-line summary with the same fields as [Prediction.LogValue].
func (p *Prediction) String() string { return summary.String("pbs.Prediction", p.LogValue()) }
