package loading

import (
	"context"
	"fmt"
	"maps"

	"github.com/distkit/distkit/lru/internal/cache"
	"github.com/distkit/distkit/lru/internal/coder"
	"github.com/distkit/distkit/lru/internal/generation"
	"github.com/distkit/distkit/lru/internal/reinvalidate"
)

// groupedEngine implements [GroupedEngine] with a read-only engine. See generations.go for how the two
// cooperate.
type groupedEngine struct {
	values          *engine
	now             func() int64 // values.now, bound once so that an invalidation need not allocate it
	repetitions     *reinvalidate.Schedule
	ownsRepetitions bool
}

// GroupedStore is the counterpart of Store for a GroupedEngine.
type GroupedStore struct {
	Load        func(context.Context, Key) (Value, error)
	Groups      Groups
	Repetitions *reinvalidate.Schedule // set by redislru, which also closes it
}

// NewGroupedEngine returns an empty cache, and the Engine that holds its values. Package lru has validated
// all arguments.
//
//go:noinline // compiled once; see Engine
func NewGroupedEngine(plain cache.Config[Key, Value], config Config[Key], s GroupedStore, f Freshness) (GroupedEngine, Engine) {
	g := &groupedEngine{repetitions: s.Repetitions, ownsRepetitions: s.Repetitions == nil}
	if g.ownsRepetitions {
		g.repetitions = reinvalidate.New(func(groups []Key) { g.end(generation.Expire, groups...) })
	}
	g.values = newEngine(plain, coder.Types{}, config, Store{Load: s.Load, groups: s.Groups}, Writes{}, f)
	g.now = g.values.now
	return g, g.values
}

func (g *groupedEngine) Now() int64 { return g.values.now() }

func (g *groupedEngine) end(effect generation.Effect, groups ...Key) {
	for _, group := range groups {
		g.values.store.groups.End(group, effect, g.now)
	}
}

func (g *groupedEngine) UpdateStoreMany(ctx context.Context, f func(context.Context, func(...Key)) error) (err error) {
	if !g.values.beginTask() {
		return ErrClosed
	}
	defer g.values.tasks.Done()

	changes := g.repetitions.NewChanges()
	err = errSavePanic // what the deferred call sees if f does not return
	defer func() { g.endWrite(changes.Finish(), err) }()
	return f(ctx, changes.Add)
}

// endWrite invalidates the groups of a write that returned err; see engine.endDirect.
func (g *groupedEngine) endWrite(groups []Key, err error) {
	effect := generation.Drop
	if err != nil {
		effect = generation.Expire
	}
	for _, group := range groups {
		recordWriteResult(g.repetitions, group, err)
		g.end(effect, group)
	}
}

func (g *groupedEngine) Close(ctx context.Context) error {
	if g.ownsRepetitions {
		defer g.repetitions.Close()
	}
	return g.values.Close(ctx)
}

// Check returns an error unless each group has one holder per entry. Too few would lose invalidations, and
// too many would leak the group. It is for tests, and the cache must be idle.
func (g *groupedEngine) Check() error {
	groups := g.values.store.groups
	holders, entries := groups.Holders(), map[Key]int{}
	g.values.cache.EachKey(func(member Key) { entries[groups.GroupOf(member)]++ })
	if !maps.Equal(holders, entries) {
		return fmt.Errorf("groups have holders %v, but entries %v", holders, entries)
	}
	return g.values.Check()
}
