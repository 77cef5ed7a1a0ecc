package main

import (
	"math"
	"math/rand/v2"

	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/dev/plot"
)

// counter is the interface common to the sketches in package hll.
type counter interface {
	AddHash(h uint64) bool
	Estimate() uint64
	RelativeError() float64
}

const (
	hllTrials  = 200
	hllMinKeys = 1 << 8
	hllMaxKeys = 1 << 18
)

// hllFigure plots each sketch's error against the number of distinct keys. Dots mark the
// theoretical error for large sets.
func hllFigure() (string, error) {
	var lines []plot.Series
	for _, c := range []struct {
		name string
		make func() (counter, error)
	}{
		{"Sketch, 16 KiB", func() (counter, error) { return hll.New(14) }},
		{"Sketch, martingale", func() (counter, error) { return hll.New(14, hll.WithMartingale()) }},
		{"ExaLogLog, 8 KiB", func() (counter, error) { return hll.NewExaLogLog(11) }},
		{"ExaLogLog, martingale", func() (counter, error) { return hll.NewExaLogLog(11, hll.WithMartingale()) }},
	} {
		s, err := errorCurve(c.make)
		if err != nil {
			return "", err
		}
		s.Name = c.name
		lines = append(lines, s)
	}
	x := plot.Axis{Label: "distinct keys (lines: measured; dots: theory for large sets)", Min: hllMinKeys, Max: hllMaxKeys, Log: true, Ticks: []float64{1000, 10_000, 100_000}, Format: "%.0f"}
	y := plot.Axis{Label: "error, %", Min: 0, Max: 1, Ticks: []float64{0, 0.2, 0.4, 0.6, 0.8, 1}, Format: "%g"}
	return plot.SVG("Root mean square error over 200 trials", x, y, lines), nil
}

// errorCurve measures the RMS relative error, in percent, at cardinalities a factor of √2 apart.
func errorCurve(make func() (counter, error)) (s plot.Series, err error) {
	var points []int
	var sums []float64
	for n := float64(hllMinKeys); n < hllMaxKeys+1; n *= math.Sqrt2 {
		points, sums = append(points, int(n+0.5)), append(sums, 0)
	}
	for trial := range hllTrials {
		c, err := make()
		if err != nil {
			return s, err
		}
		rng, n := rand.New(rand.NewPCG(uint64(trial), 1)), 0
		for i, point := range points {
			for ; n < point; n++ {
				c.AddHash(rng.Uint64())
			}
			e := float64(c.Estimate())/float64(n) - 1
			sums[i] += e * e
		}
		if trial == 0 {
			for _, n := range points[len(points)-4:] {
				s.DotsX, s.DotsY = append(s.DotsX, float64(n)), append(s.DotsY, 100*c.RelativeError())
			}
		}
	}
	for i, sum := range sums {
		s.X, s.Y = append(s.X, float64(points[i])), append(s.Y, 100*math.Sqrt(sum/hllTrials))
	}
	return s, nil
}
