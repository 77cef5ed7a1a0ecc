// Package pbs predicts read staleness under partial quorums (Bailis et al., "Probabilistically
// Bounded Staleness for Practical Partial Quorums", VLDB 2012). Given replica latency distributions
// and R + W ≤ N, it estimates the probability that a read sees a write acknowledged a given time
// earlier.
//
//	delay := func(rng *rand.Rand) time.Duration { ... } // samples a latency
//	p, err := pbs.Predict(3, 1, 1, pbs.WARS{W: delay, A: delay, R: delay, S: delay}, 100_000, rng)
//	fresh := p.Fresh(10 * time.Millisecond)
//
// Use it to choose R and W. If R + W > N, reads are never stale.
//
// [StaleProbability] is exact for a read that immediately follows a write to w random replicas.
// [Predict] runs a Monte Carlo simulation that assumes independent delays and no failures. With n
// trials, an estimate p has a standard error of sqrt(p(1-p)/n), or 0.05 percentage points for p =
// 0.9 and 300,000 trials. Time and memory grow with the number of replicas and trials. A
// [Prediction] is immutable and safe for concurrent use.
package pbs
