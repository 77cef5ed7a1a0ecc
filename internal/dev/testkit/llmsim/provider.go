package llmsim

import (
	"context"
	"fmt"
	"math"
	"net/http"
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
	inProject         bool
}

// response is what a client learns from a call.
type response struct {
	status int
	header http.Header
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
	LargerOfInputAndMax = Provider{
		Name:       "the larger of input and max_tokens in a bucket",
		Limits:     llmlimit.Limits{TokensPerMinute: tokensPerMinute, TokenBucket: true},
		newCounter: bucket,
		upFront:    largerOfInputAndMax,
		final:      largerOfInputAndMax,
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
		LargerOfInputAndMax,
		model("input in a rolling window", llmlimit.Limits{InputTokensPerMinute: tokensPerMinute}, rollingWindow, inputOnly),
		model("input and output in a rolling window", actual, rollingWindow, withOutput),
		model("input and output in a bucket", actualInBucket, bucket, withOutput),
		WeightedOutput,
		SeparateOutput,
	}
}

func inputOnly(c Call) int64 { return c.Input }

func largerOfInputAndMax(c Call) int64 { return max(c.Input, c.MaxTokens) }

// WithRequests returns p with a request limit, which every job needs. The provider enforces it per
// second, so it must be a multiple or a divisor of 60.
func (p Provider) WithRequests(perMinute int64) Provider {
	p.requestsPerMinute = perMinute
	p.Limits.RequestsPerMinute = perMinute
	return p
}

// InProject returns p with its token limit as that of an OpenAI project or Anthropic workspace. The
// organization's limit is never reached. Multiply the token limit in Limits to configure the organization's instead.
func (p Provider) InProject() Provider {
	p.inProject = true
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

const key = "account"

// admit decides whether a call may start. Its headers describe the limits at that moment.
func (a *account) admit(ctx context.Context, c Call) response {
	decision := must(a.requests.Decide(ctx, key, 1))
	if decision.Allowed {
		decision = must(ratelimit.Peek(ctx, a.output, key))
	}
	if decision.Allowed {
		decision = must(a.tokens.Decide(ctx, key, a.upFront(c)))
	}
	resp := response{http.StatusOK, http.Header{}}
	if !decision.Allowed {
		resp.status = http.StatusTooManyRequests
		resp.header.Set("Retry-After", fmt.Sprint(math.Ceil(decision.RetryAfter.Seconds())))
	}
	report := func(format string, limit counter) {
		state := must(limit.Decide(ctx, key, 0))
		resp.header.Set(fmt.Sprintf(format, "Limit"), fmt.Sprint(state.Limit))
		resp.header.Set(fmt.Sprintf(format, "Remaining"), fmt.Sprint(state.Remaining))
		resp.header.Set(fmt.Sprintf(format, "Reset"), state.ResetAfter.String())
	}
	switch {
	case a.inProject && a.separateOutput:
		report("Anthropic-Ratelimit-Tokens-%s", a.tokens)
		report("Anthropic-Ratelimit-Output-Tokens-%s", a.output)
	case a.inProject:
		report("X-Ratelimit-%s-Project-Tokens", a.tokens)
	case a.separateOutput:
		report("Anthropic-Ratelimit-Input-Tokens-%s", a.tokens)
		report("Anthropic-Ratelimit-Output-Tokens-%s", a.output)
	default:
		report("X-Ratelimit-%s-Tokens", a.tokens)
	}
	return resp
}

// call makes a call, passes its response to observe, and returns false if that is a 429.
func (a *account) call(ctx context.Context, c Call, observe func(response)) (ok bool) {
	time.Sleep(c.Network)
	arrival := time.Now()
	resp := a.admit(ctx, c)
	if resp.status != http.StatusOK {
		observe(resp)
		return false
	}

	if c.Stream {
		observe(resp)
	} else {
		defer observe(resp)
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
