package reconfigure

import (
	"cmp"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
)

var redisSlotSettings = []setting{
	parameter("constructor", "NewSlots"),
	parameter("size", 2, 1, 5),
	option("WithSlotTTL", redislimit.WithSlotTTL, time.Second, 5*time.Second),
}

// A process must grant a slot if and only if fewer than its own size are in use, and the slots of a
// crashed process must expire.
func TestRedisSlots(t *testing.T) {
	subject{settings: redisSlotSettings, seeds: 10, overlaps: true, newModel: newSlotsModel}.test(t)
}

const defaultSlotTTL = 30 * time.Second

type slotsModel struct {
	*rollout
	server  *server
	held    int         // the number of slots that running processes hold
	orphans []time.Time // the latest expiration time of each slot that a crashed process held
}

func newSlotsModel(r *rollout) model {
	r.maxPause = 10 * time.Second
	return &slotsModel{rollout: r, server: newServer(r)}
}

func (m *slotsModel) start(c config) (_ process, err error) {
	p := &slotsProcess{slotsModel: m, config: c, client: m.server.newClient()}
	size := func(context.Context, string) (int, error) { return c.number("size"), nil }
	p.slots, err = redislimit.NewSlots(p.client, size, append(options[redislimit.Option](redisSlotSettings, c), redislimit.WithPrefix("limit:"))...)
	return p, err
}

type slotsProcess struct {
	*slotsModel
	config   config
	client   *redis.Client
	slots    *redislimit.Slots
	releases []func() // one per slot that this process holds
}

func (p *slotsProcess) step() {
	p.acquire()
	if len(p.releases) > 0 && p.rng.IntN(3) == 0 {
		p.releases[0]()
		p.releases = p.releases[1:]
		p.held--
	}
	p.server.checkTTLs(defaultSlotTTL)
}

func (p *slotsProcess) acquire() {
	release, result, err := p.slots.Acquire(ctx, "key")
	p.orphans = slices.DeleteFunc(p.orphans, time.Now().After)
	switch size := p.config.number("size"); {
	case err != nil:
		p.failf("Acquire: %v", err)
	case result.Allowed && p.held >= size:
		p.failf("Acquire succeeded with %d of %d slots held", p.held, size)
	case !result.Allowed && p.held+len(p.orphans) < size:
		p.failf("Acquire was rejected with %d of %d slots held and %d orphaned", p.held, size, len(p.orphans))
	case result.Allowed:
		p.releases = append(p.releases, release)
		p.held++
	}
}

// stop simulates a crash, which leaves the process's slots in Redis.
func (p *slotsProcess) stop() {
	p.client.Close()
	p.slots.Close()
	ttl := cmp.Or(p.config.duration("WithSlotTTL"), defaultSlotTTL)
	for range p.releases {
		p.orphans = append(p.orphans, time.Now().Add(ttl))
		p.held--
	}
}
