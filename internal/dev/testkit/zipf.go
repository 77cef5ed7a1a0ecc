package testkit

import (
	"math"
	"math/rand/v2"
)

// Zipf returns a generator of ranks in [0, n), where rank k has probability proportional to
// 1/(k+1)^s. Unlike rand.Zipf, it supports any s > 0, including 1. The sequence is deterministic
// for a given seed. It uses rejection-inversion sampling (Hörmann and Derflinger 1996), which needs
// constant memory.
func Zipf(seed uint64, s float64, n uint64) func() uint64 {
	if s <= 0 || n == 0 {
		panic("testkit: Zipf needs s > 0 and n > 0")
	}
	rng := rand.New(rand.NewPCG(seed, 0x5a697066))
	// integral is an antiderivative of the density x^-s, and inverse is its inverse function.
	integral := func(x float64) float64 {
		l := math.Log(x)
		return l * ratio(math.Expm1, (1-s)*l)
	}
	inverse := func(a float64) float64 { return math.Exp(a * ratio(math.Log1p, max(a*(1-s), -1))) }
	density := func(x float64) float64 { return math.Exp(-s * math.Log(x)) }

	first, last := integral(1.5)-1, integral(float64(n)+0.5)
	squeeze := 2 - inverse(integral(2.5)-density(2))
	return func() uint64 {
		for {
			a := last + rng.Float64()*(first-last)
			x := inverse(a)
			k := min(max(math.Floor(x+0.5), 1), float64(n))
			if k-x <= squeeze || a >= integral(k+0.5)-density(k) {
				return uint64(k) - 1
			}
		}
	}
}

// ratio returns f(x)/x, or its limit of 1 when x is near 0. f must be math.Expm1 or math.Log1p.
func ratio(f func(float64) float64, x float64) float64 {
	if math.Abs(x) < 1e-12 {
		return 1
	}
	return f(x) / x
}
