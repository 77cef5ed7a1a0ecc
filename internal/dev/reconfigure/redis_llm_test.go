package reconfigure

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/llmlimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
)

var redisLLMSettings = []setting{
	parameter("constructor", "NewLLM"),
	parameter("RequestsPerMinute", nil, 6, 20, 600),
	parameter("TokensPerMinute", 1000, nil, 2500),
	parameter("InputTokensPerMinute", nil, 500, 1500),
	parameter("OutputTokensPerMinute", nil, 150, 400),
	parameter("OutputWeight", nil, 5),
	parameter("CountsActualOutput", nil, true),
	parameter("TokenBucket", nil, true),
	toggle("WithoutDenyCache", redislimit.WithoutDenyCache()),
}

// Workers that share a prefix must stay within each of the provider's limits, no call may wait much
// longer than a minute, and the keys must expire.
func TestRedisLLM(t *testing.T) {
	subject{settings: redisLLMSettings, seeds: 15, overlaps: true, newModel: newLLMModel}.test(t)
}

const (
	// The calls are small enough for Wait to reserve their whole cost under any of the settings.
	maxPromptTokens = 200
	maxOutputTokens = 50

	llmHorizon = 2 * time.Minute // the longest that a call may wait, or a key may live
)

type llmModel struct {
	*rollout
	server  *server
	ledgers map[string]*ledger // by the name of the limit's setting
}

func newLLMModel(r *rollout) model {
	r.maxPause = llmHorizon
	m := &llmModel{rollout: r, server: newServer(r), ledgers: map[string]*ledger{}}
	for _, name := range []string{"RequestsPerMinute", "TokensPerMinute", "InputTokensPerMinute", "OutputTokensPerMinute"} {
		m.ledgers[name] = &ledger{rollout: r, unit: "of its " + name}
	}
	return m
}

func (m *llmModel) start(c config) (_ process, err error) {
	for name, l := range m.ledgers {
		l.policies = append(l.policies, llmPolicyOf(c, name))
	}
	p := &llmProcess{llmModel: m, limits: llmlimit.Limits{
		RequestsPerMinute:     int64(c.number("RequestsPerMinute")),
		TokensPerMinute:       int64(c.number("TokensPerMinute")),
		InputTokensPerMinute:  int64(c.number("InputTokensPerMinute")),
		OutputTokensPerMinute: int64(c.number("OutputTokensPerMinute")),
		OutputWeight:          int64(c.number("OutputWeight")),
		CountsActualOutput:    c.has("CountsActualOutput"),
		TokenBucket:           c.has("TokenBucket"),
	}}
	opts := append(options[redislimit.Option](redisLLMSettings, c), redislimit.WithPrefix("model:"))
	p.limiter, err = redislimit.NewLLM(m.server.newClient(), p.limits, opts...)
	return p, err
}

// llmPolicyOf returns the provider's rule for the limit with the given name.
func llmPolicyOf(c config, name string) *policy {
	p := &policy{limits: []ratelimit.Limit{ratelimit.Unlimited}, algorithm: rollingWindow}
	if c.has(name) {
		p.limits[0] = ratelimit.PerMinute(int64(c.number(name)))
	}
	if c.has("TokenBucket") && name != "RequestsPerMinute" {
		p.algorithm = tokenBucket
		// Exception (redislimit.NewLLM): changing TokenBucket restarts the token counts.
		p.counter = "bucket"
	}
	return p
}

type llmProcess struct {
	*llmModel
	limits  llmlimit.Limits
	limiter *llmlimit.Limiter
}

func (p *llmProcess) step() {
	input := 1 + p.rng.Int64N(maxPromptTokens)
	output := 1 + p.rng.Int64N(maxOutputTokens)
	reservation := must(p.wait(input))
	if err := reservation.Settle(input, output); err != nil {
		p.failf("Settle: %v", err)
	}

	countedOutput := int64(maxOutputTokens)
	if p.limits.CountsActualOutput {
		countedOutput = output
	}
	p.ledgers["RequestsPerMinute"].record(1)
	p.ledgers["TokensPerMinute"].record(input + max(1, p.limits.OutputWeight)*countedOutput)
	p.ledgers["InputTokensPerMinute"].record(input)
	p.ledgers["OutputTokensPerMinute"].record(output)
	p.server.checkTTLs(llmHorizon)
}

// wait calls Wait, and fails if that takes longer than llmHorizon. It sets no deadline, which would
// change how Wait behaves.
func (p *llmProcess) wait(input int64) (*llmlimit.Reservation, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(llmHorizon, cancel).Stop()
	reservation, err := p.limiter.Wait(ctx, input, maxOutputTokens)
	if err != nil {
		return nil, fmt.Errorf("no call started within %v: %w", llmHorizon, err)
	}
	return reservation, nil
}

func (p *llmProcess) stop() {} // the limiter needs no closing
