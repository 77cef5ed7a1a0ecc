package llmsim

import (
	"context"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/llmlimit"
)

// Every provider has these limits. Only some have a separate one for output.
const (
	tokensPerMinute = 200_000
	outputPerMinute = 40_000
	outputWeight    = 5
)

// Provider describes how a simulated provider counts tokens.
type Provider struct {
	Name   string
	Limits llmlimit.Limits // as docs/ratelimit/clients.md advises

	requestsPerMinute int64
	newCounter        func(ratelimit.Limit) counter
	upFront           func(Call) int64 // charged on arrival
	final             func(Call) int64 // replaces that charge afterward
	separateOutput    bool
}

// Providers with distinctive rules, for tests that need only one.
var (
	WeightedOutput = Provider{
		Name:       "weighted output in a fixed window",
		Limits:     llmlimit.Limits{TokensPerMinute: tokensPerMinute, OutputWeight: outputWeight, CountsActualOutput: true},
		newCounter: fixedWindow,
		upFront:    func(c Call) int64 { return c.Input + c.CacheRead + c.MaxTokens },
		final:      func(c Call) int64 { return c.Input + outputWeight*c.Output },
	}
	SeparateOutput = Provider{
		Name: "separate input and output buckets",
		Limits: llmlimit.Limits{
			InputTokensPerMinute:  tokensPerMinute,
			OutputTokensPerMinute: outputPerMinute,
			CountsActualOutput:    true,
			TokenBucket:           true,
		},
		newCounter:     bucket,
		upFront:        inputOnly,
		final:          inputOnly,
		separateOutput: true,
	}
)

// Providers returns all the models of providers.
func Providers() []Provider {
	model := func(name string, limits llmlimit.Limits, newCounter func(ratelimit.Limit) counter, cost func(Call) int64) Provider {
		return Provider{Name: name, Limits: limits, newCounter: newCounter, upFront: cost, final: cost}
	}
	withOutput := func(c Call) int64 { return c.Input + c.Output }
	withMaxTokens := func(c Call) int64 { return c.Input + c.MaxTokens }
	total := llmlimit.Limits{TokensPerMinute: tokensPerMinute}
	actual := llmlimit.Limits{TokensPerMinute: tokensPerMinute, CountsActualOutput: true}
	actualInBucket := llmlimit.Limits{TokensPerMinute: tokensPerMinute, CountsActualOutput: true, TokenBucket: true}
	return []Provider{
		model("max_tokens in a bucket", total, bucket, withMaxTokens),
		model("max_tokens in a fixed window", total, fixedWindow, withMaxTokens),
		model("the larger of input and max_tokens in a bucket", total, bucket, func(c Call) int64 { return max(c.Input, c.MaxTokens) }),
		model("input in a rolling window", llmlimit.Limits{InputTokensPerMinute: tokensPerMinute}, rollingWindow, inputOnly),
		model("input and output in a rolling window", actual, rollingWindow, withOutput),
		model("input and output in a bucket", actualInBucket, bucket, withOutput),
		WeightedOutput,
		SeparateOutput,
	}
}

func inputOnly(c Call) int64 { return c.Input }

// WithRequests returns p with a request limit, which every job needs. The provider enforces it per
// second, so it must be a multiple or a divisor of 60.
func (p Provider) WithRequests(perMinute int64) Provider {
	p.requestsPerMinute = perMinute
	p.Limits.RequestsPerMinute = perMinute
	return p
}

type counter interface {
	ratelimit.Charger
	ratelimit.WindowRefunder
}

func bucket(limit ratelimit.Limit) counter { return must(ratelimit.NewKeyed(limit)) }

func fixedWindow(limit ratelimit.Limit) counter {
	return must(ratelimit.NewKeyed(limit, ratelimit.WithAlgorithm(ratelimit.FixedWindow)))
}

func rollingWindow(limit ratelimit.Limit) counter {
	return must(ratelimit.NewRolling([]ratelimit.Limit{limit}))
}

// account holds a customer's usage at a provider.
type account struct {
	Provider
	requests, tokens, output counter
}

func (p Provider) newAccount() *account {
	return &account{
		Provider: p,
		requests: rollingWindow(ratelimit.Per(float64(p.requestsPerMinute)/60, time.Second)),
		tokens:   p.newCounter(ratelimit.PerMinute(tokensPerMinute)),
		output:   p.newCounter(ratelimit.PerMinute(outputPerMinute)),
	}
}

// call makes a call, and returns false if it gets a 429 response.
func (a *account) call(ctx context.Context, c Call) (ok bool) {
	const key = "account"
	time.Sleep(c.Network)
	arrival := time.Now()
	if !must(a.requests.Decide(ctx, key, 1)).Allowed ||
		!must(ratelimit.Peek(ctx, a.output, key)).Allowed ||
		!must(a.tokens.Decide(ctx, key, a.upFront(c))).Allowed {
		return false
	}

	time.Sleep(c.Generation)
	if extra := a.final(c) - a.upFront(c); extra >= 0 {
		check(a.tokens.Charge(ctx, key, extra))
	} else {
		check(a.tokens.RefundCharge(ctx, key, -extra, arrival))
	}
	if a.separateOutput {
		check(a.output.Charge(ctx, key, c.Output))
	}
	return true
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
