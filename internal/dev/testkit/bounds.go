package testkit

import "math"

// RateBounds returns the expected range for the observed rate of an event with probability p over n
// independent trials. The bounds are sigmas standard deviations from p.
func RateBounds(p float64, n int, sigmas float64) (lo, hi float64) {
	d := sigmas * math.Sqrt(p*(1-p)/float64(n))
	return p - d, p + d
}

// ChiSquare returns Pearson's chi-squared statistic for counts, against a uniform distribution.
func ChiSquare(counts []int) float64 {
	var total float64
	for _, c := range counts {
		total += float64(c)
	}
	want := total / float64(len(counts))
	var x float64
	for _, c := range counts {
		x += (float64(c) - want) * (float64(c) - want) / want
	}
	return x
}

// ChiSquareLimit returns the critical value of [ChiSquare] for the given number of counts, using
// the approximation of Wilson and Hilferty (1931). The significance level is that of a one-sided
// normal test at sigmas standard deviations.
func ChiSquareLimit(counts int, sigmas float64) float64 {
	df := float64(counts - 1)
	c := 1 - 2/(9*df) + sigmas*math.Sqrt(2/(9*df))
	return df * c * c * c
}

// MeanSD returns the mean and the sample standard deviation of xs.
func MeanSD(xs []float64) (mean, sd float64) {
	for _, x := range xs {
		mean += x
	}
	mean /= float64(len(xs))
	for _, x := range xs {
		sd += (x - mean) * (x - mean)
	}
	return mean, math.Sqrt(sd / float64(len(xs)-1))
}
