package main

import (
	"math"

	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/internal/dev/plot"
	"github.com/distkit/distkit/internal/hash64"
)

// filter is the lookup method common to all filter types in package bloom.
type filter interface{ ContainsHash(h uint64) bool }

// filterKind describes a filter type. For a false-positive rate p, fill returns a populated filter
// and its actual size, and bits returns the theoretical size.
type filterKind struct {
	name string
	fill func(p float64) (f filter, bits uint64, err error)
	bits func(p float64) float64 // per key
}

const (
	bloomKeys   = 20_000
	bloomProbes = 1_000_000
)

// bloomFigure plots each filter type's measured false-positive rate against bits per key, at four
// target rates. Dots mark the theoretical values.
func bloomFigure() (string, error) {
	var lines []plot.Series
	for _, k := range filterKinds() {
		s := plot.Series{Name: k.name}
		for _, p := range []float64{0.05, 0.01, 0.001, 0.0001} {
			if k.name == "Scalable" && p < 0.001 {
				continue // its last layers would need a lower rate than a Filter supports
			}
			f, bits, err := k.fill(p)
			if err != nil {
				return "", err
			}
			falsePositives := 0
			for i := range uint64(bloomProbes) {
				if f.ContainsHash(hash64.Integer(i + 1<<40)) {
					falsePositives++
				}
			}
			s.X = append(s.X, float64(bits)/bloomKeys)
			s.Y = append(s.Y, max(float64(falsePositives), 1)/bloomProbes)
			s.DotsX, s.DotsY = append(s.DotsX, k.bits(p)), append(s.DotsY, p)
		}
		lines = append(lines, s)
	}
	x := plot.Axis{Label: "bits per key (lines: measured; dots: theoretical)", Min: 4, Max: 128, Log: true, Ticks: []float64{4, 8, 16, 32, 64, 128}, Format: "%g"}
	y := plot.Axis{Label: "false-positive rate", Min: 3e-5, Max: 0.1, Log: true, Ticks: []float64{1e-4, 1e-3, 1e-2, 1e-1}, Format: "%g"}
	return plot.SVG("False-positive rate by bits per key", x, y, lines), nil
}

func filterKinds() []filterKind {
	add := func(add func(h uint64) bool) {
		for i := range uint64(bloomKeys) {
			add(hash64.Integer(i))
		}
	}
	return []filterKind{
		{"Classic", func(p float64) (filter, uint64, error) {
			f, err := bloom.NewClassic(bloomKeys, p)
			if err == nil {
				add(f.AddHash)
			}
			return f, f.Bits(), err
		}, func(p float64) float64 { return -math.Log2(p) / math.Ln2 }},
		{"Static", func(p float64) (filter, uint64, error) {
			var hashes []uint64
			add(func(h uint64) bool {
				hashes = append(hashes, h)
				return true
			})
			f, err := bloom.NewStatic(hashes, p)
			return f, f.Bits(), err
		}, func(p float64) float64 { return fuseOverhead(bloomKeys) * math.Ceil(-math.Log2(p)) }},
		{"Filter", func(p float64) (filter, uint64, error) {
			f, err := bloom.New(bloomKeys, p)
			if err == nil {
				add(f.AddHash)
			}
			return f, f.Bits(), err
		}, func(p float64) float64 { return blockedBitsPerKey(p, 256, 32) }},
		{"Rotating", func(p float64) (filter, uint64, error) {
			f, err := bloom.NewRotating(bloomKeys, p)
			if err == nil {
				add(f.AddHash)
			}
			return f, f.Bits(), err
		}, func(p float64) float64 { return 6.0 / 5 * blockedBitsPerKey(p/6, 256, 32) }}, // six generations, each sized for 20% of the keys
		{"Scalable", func(p float64) (filter, uint64, error) {
			f, err := bloom.NewScalable(bloomKeys/1023+1, p)
			if err == nil {
				add(f.AddHash)
			}
			return f, f.Bits(), err
		}, func(p float64) float64 { // ten layers, each with twice the keys and 75% of the rate of the previous one
			var bits, keys float64
			for i := range 10 {
				n := math.Pow(2, float64(i))
				bits, keys = bits+n*blockedBitsPerKey(p*0.25*math.Pow(0.75, float64(i)), 256, 32), keys+n
			}
			return bits / keys
		}},
		{"Counting", func(p float64) (filter, uint64, error) {
			f, err := bloom.NewCounting(bloomKeys, p)
			if err == nil {
				add(f.AddHash)
			}
			return f, f.Bits(), err
		}, func(p float64) float64 { return blockedBitsPerKey(p, 512, 16) }},
	}
}

// blockedBitsPerKey returns the bits per key that a blocked filter needs for false-positive rate p.
// A block has eight lanes with the given number of cells, and a key sets one cell per lane. The
// number of keys per block is Poisson-distributed.
func blockedBitsPerKey(p, blockBits, cells float64) float64 {
	rate := func(load float64) (r float64) {
		term := math.Exp(-load)
		for i := 0.0; i < 20*load+100; i++ {
			r += term * math.Pow(1-math.Pow(1-1/cells, i), 8)
			term *= load / (i + 1)
		}
		return r
	}
	lo, hi := 0.01, 200.0
	for range 60 {
		if mid := (lo + hi) / 2; rate(mid) < p {
			lo = mid
		} else {
			hi = mid
		}
	}
	return blockBits / lo
}

// fuseOverhead returns the fingerprints per key in a 3-wise binary fuse filter with n keys (Graf
// and Lemire 2022).
func fuseOverhead(n float64) float64 { return max(1.125, 0.875+0.25*math.Log(1e6)/math.Log(n)) }
