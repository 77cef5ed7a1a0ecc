// Package llmsim runs batch jobs against simulated LLM providers, to test llmlimit in memory and on
// Redis. Use it in a testing/synctest bubble.
package llmsim

import (
	"math/rand/v2"
	"time"
)

// Call is one request to a provider.
type Call struct {
	Input, MaxTokens, Output int64
	CacheRead                int64         // the rest of the prompt, which the provider does not count
	Network                  time.Duration // until the provider counts the call
	Generation               time.Duration
	Stream                   bool // the headers arrive before the output, instead of with it
}

// PhaseCalls is the number of consecutive calls in a workload that resemble each other.
const PhaseCalls = 250

// Changing returns calls whose prompts, outputs and latency change every PhaseCalls calls.
func Changing(seed uint64) []Call {
	phases := []struct {
		input, maxTokens, output int64 // input and output are upper bounds
		perToken                 time.Duration
	}{
		{1000, 2000, 100, 10 * time.Millisecond},
		{1000, 2000, 2000, 5 * time.Millisecond}, // longer outputs under the same max_tokens
		{20_000, 500, 300, 20 * time.Millisecond},
		{200, 100, 20, 50 * time.Millisecond},
		{6000, 1000, 1000, 20 * time.Millisecond},
	}
	rnd := rand.New(rand.NewPCG(seed, 0))
	calls := make([]Call, len(phases)*PhaseCalls)
	for i := range calls {
		phase := phases[i/PhaseCalls]
		output := phase.output - rnd.Int64N(phase.output/2)
		calls[i] = Call{
			Input:      phase.input - rnd.Int64N(phase.input*9/10),
			MaxTokens:  phase.maxTokens,
			Output:     output,
			Network:    networkDelay(rnd),
			Generation: time.Duration(output) * phase.perToken,
		}
	}
	return calls
}

// Documents returns n calls whose prompts and answers vary independently.
func Documents(seed uint64, n int) []Call {
	rnd := rand.New(rand.NewPCG(seed, 0))
	calls := make([]Call, n)
	for i := range calls {
		output := min(4096, 50+int64(1000*rnd.ExpFloat64()))
		calls[i] = Call{
			Input:      min(50_000, 200+int64(5800*rnd.ExpFloat64())),
			MaxTokens:  4096,
			Output:     output,
			Network:    networkDelay(rnd),
			Generation: time.Duration(output) * 15 * time.Millisecond,
		}
	}
	return calls
}

func networkDelay(rnd *rand.Rand) time.Duration {
	return time.Duration(rnd.IntN(100)) * time.Millisecond
}
