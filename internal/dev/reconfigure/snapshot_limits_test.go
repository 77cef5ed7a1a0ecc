package reconfigure

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
)

var limitSnapshotSettings = append([]setting{
	parameter("constructor", "NewKeyedMulti", "NewKeyed", "NewQuotas"),
	option("WithAlgorithm", ratelimit.WithAlgorithm, ratelimit.FixedWindow, ratelimit.SlidingWindow),
	option("WithAlign", ratelimit.WithAlign, time.Unix(12345, 5e8)),
	option("WithMaxKeys", ratelimit.WithMaxKeys, 2, 1000),
	toggle("WithSecret", ratelimit.WithSecret(testkit.Secret([16]byte{2}))), // replaces defaultSecret
}, limitParameters...)

// defaultSecret is needed because a limiter without a secret cannot write a snapshot.
var defaultSecret = ratelimit.WithSecret(testkit.Secret([16]byte{1}))

// Limiters that restore each other's snapshots must satisfy [limitModel]. A restore may fail only with
// an error that names what changed.
func TestLimitSnapshots(t *testing.T) {
	subject{settings: limitSnapshotSettings, seeds: 3000, newModel: newLimitSnapshotModel}.test(t)
}

type limitSnapshotModel struct {
	*limitModel
	snapshot bytes.Buffer
}

func newLimitSnapshotModel(r *rollout) model {
	return &limitSnapshotModel{limitModel: newLimitModel(r)}
}

func (m *limitSnapshotModel) start(c config) (_ process, err error) {
	p := &limitSnapshotProcess{limitSnapshotModel: m, policy: m.addPolicy(c)}
	opts := append([]ratelimit.Option{defaultSecret}, options[ratelimit.Option](limitSnapshotSettings, c)...)
	switch c.value("constructor") {
	case "NewKeyed":
		p.limiter, err = ratelimit.NewKeyed(limitsOf(c)[0], opts...)
	case "NewKeyedMulti":
		p.limiter, err = ratelimit.NewKeyedMulti(limitsOf(c), opts...)
	case "NewQuotas":
		p.limiter, err = ratelimit.NewQuotas(func(context.Context, string) (ratelimit.Quota, error) { return quotaOf(c), nil }, opts...)
	}
	if err == nil && m.newest() > 0 {
		p.restore(c)
	}
	return p, err
}

type limitSnapshotProcess struct {
	*limitSnapshotModel
	policy  *policy
	limiter interface {
		ratelimit.Decider
		io.ReaderFrom
		io.WriterTo
	}
}

// restore reads the previous deploy's snapshot.
func (p *limitSnapshotProcess) restore(c config) {
	previous := p.greedy.policies[p.newest()-1]
	_, err := p.limiter.ReadFrom(&p.snapshot)
	if err != nil && !p.namesEdit(err, previous) {
		p.failf("ReadFrom: %v", err)
	}

	p.policy.counter = previous.counter
	// Exception (ratelimit.Keyed.ReadFrom): nothing is restored after an error, and usage is capped at one
	// burst, so a lower limit forgets some of it.
	// Exception (ratelimit.Keyed.ReadFrom): usage counts against the snapshot's window, which WithAlign moves.
	if err != nil || p.raisesLoweredLimit(previous) || p.edited("WithAlign") {
		p.policy.counter = fmt.Sprint("deploy ", p.newest())
	}
	if p.edited("WithAlign") {
		p.renewUsage()
	}
}

// raisesLoweredLimit reports whether one of the previous deploy's limits has a smaller burst than both
// this deploy and an earlier one have for that period, as with 100, then 20, then 100.
func (p *limitSnapshotProcess) raisesLoweredLimit(previous *policy) bool {
	earlier := p.greedy.policies[:p.newest()-1]
	for _, limit := range previous.limits {
		exceeds := func(other *policy) bool {
			return slices.ContainsFunc(other.withPeriod(limit.Period), func(l ratelimit.Limit) bool { return l.Burst > limit.Burst })
		}
		if exceeds(p.policy) && slices.ContainsFunc(earlier, exceeds) {
			return true
		}
	}
	return false
}

// namesEdit reports whether err blames something that differs from the previous deploy.
func (p *limitSnapshotProcess) namesEdit(err error, previous *policy) bool {
	for word, edited := range map[string]bool{
		"secret":    p.edited("WithSecret"),
		"algorithm": p.edited("WithAlgorithm"),
		"Quotas":    p.edited("constructor"),
		"limits":    len(p.policy.limits) != len(previous.limits),
	} {
		if edited && strings.Contains(err.Error(), word) {
			return true
		}
	}
	return false
}

func (p *limitSnapshotProcess) step() { p.useKeys(p.limiter, p.policy) }

func (p *limitSnapshotProcess) stop() {
	p.snapshot.Reset()
	must(p.limiter.WriteTo(&p.snapshot))
}
