package inflight_test

import (
	"testing"

	"github.com/distkit/distkit/lru/internal/inflight"
	"github.com/stretchr/testify/assert"
)

type (
	group  = inflight.Group[string, int]
	result = inflight.Result[int]
)

// call is an inflight.Call that counts calls to Abandon.
type call struct {
	inflight.Call[string, int]
	abandons int
}

func (c *call) Abandon() { c.abandons++ }

func start(g *group, key string, background bool) *call {
	c := new(call)
	g.Start(key, &c.Call, c, background)
	return c
}

// pending returns the joinable call for key, or nil if there is none.
func pending(g *group, key string) *inflight.Call[string, int] {
	c, _ := g.Pending(key)
	return c
}

func TestCallsAreShared(t *testing.T) {
	var g group
	assert.Nil(t, pending(&g, "a"))
	c := start(&g, "a", false)
	assert.Same(t, &c.Call, pending(&g, "a"))
	c.Join()

	assert.True(t, c.Leave(false))
	assert.Zero(t, c.abandons, "the call still has a waiter")
	assert.True(t, c.Leave(false))
	assert.Equal(t, 1, c.abandons)
	assert.True(t, c.Abandoned())
	assert.True(t, c.Finished())
	assert.False(t, c.Cacheable())
	assert.Zero(t, g.Len())
	assert.Nil(t, pending(&g, "a"), "an abandoned call must not be joinable")

	c = start(&g, "a", false)
	done := c.Done()
	c.Finish(&result{Value: 7})
	c.Finish(&result{Value: 8})
	<-done
	<-c.Done()
	assert.Equal(t, 7, c.Result.Value)
	assert.False(t, c.Leave(false), "the call has already finished")
	assert.Zero(t, g.Len()+c.abandons)
}

// After Invalidate, existing waiters still get their call's result, but the next caller starts a
// new call.
func TestInvalidate(t *testing.T) {
	var g group
	old := start(&g, "a", false)
	g.Invalidate("a")
	g.Invalidate("b")
	assert.False(t, old.Cacheable())
	assert.False(t, old.Finished())
	assert.Nil(t, pending(&g, "a"))
	fresh := start(&g, "a", false)
	assert.True(t, fresh.Cacheable())
	old.Finish(&result{Value: 1})
	fresh.Finish(&result{Value: 2})
	assert.Equal(t, []int{1, 2}, []int{old.Result.Value, fresh.Result.Value})
	assert.Zero(t, g.Len())
}

// Changed increments only Changes, while Invalidate increments both Changes and Writes.
func TestKeyCounters(t *testing.T) {
	var g group
	k := g.Hold("a")
	g.Changed("a")
	g.Changed("b")
	assert.Equal(t, []uint64{1, 0}, []uint64{k.Changes, k.Writes})
	g.Invalidate("a")
	assert.Equal(t, []uint64{2, 1}, []uint64{k.Changes, k.Writes})
}

// Writes to a key are serialized, and they overtake any calls already in flight.
func TestWrites(t *testing.T) {
	var g group
	c := start(&g, "a", false)
	k := g.Hold("a")
	first := g.Write("a", result{Value: 1})
	second := g.Write("a", result{Value: 2})
	third := g.Write("a", result{Value: 3})
	<-c.Done()
	assert.Same(t, first, c.OvertakenBy)
	assert.True(t, c.abandons == 1 && !c.Abandoned(), "an overtaken call still has its waiters")
	<-first.Turn()
	select {
	case <-second.Turn():
		t.Fatal("the second write started before the first finished")
	default:
	}
	assert.True(t, second.Leave())
	first.Finish(false)
	<-third.Turn()
	_, writing := g.Pending("a")
	assert.Same(t, third, writing)
	assert.False(t, third.Leave(), "a write cannot leave once its turn has started")
	g.Invalidate("a")
	assert.False(t, third.Cacheable())
	third.Finish(true)
	<-third.Done()
	assert.True(t, third.Failed)
	k.Release()
	_, writing = g.Pending("a")
	assert.Nil(t, writing)
	assert.Zero(t, g.Len())
}

// A background call keeps running after its last waiter leaves.
func TestBackground(t *testing.T) {
	var g group
	c := start(&g, "a", true)
	assert.Same(t, &c.Call, pending(&g, "a"))
	c.Join()
	c.Leave(false)
	assert.True(t, c.InBackground())
	assert.False(t, c.Finished())

	other := start(&g, "b", false)
	assert.False(t, other.InBackground())
	other.Leave(true)
	assert.True(t, other.InBackground())
	assert.ElementsMatch(t, []string{"a", "b"}, g.Keys(nil))

	g.InvalidateAll()
	assert.False(t, c.Cacheable())
	assert.False(t, other.Cacheable())
	c.Finish(&result{})
	other.Finish(&result{})
	assert.Empty(t, g.Keys(nil))
	assert.Zero(t, c.abandons+other.abandons)
}

// Wrote delivers its result to all in-flight calls for the key, including invalidated ones.
func TestWrote(t *testing.T) {
	var g group
	g.Wrote("a", result{Value: 1})
	old := start(&g, "a", false)
	g.Invalidate("a")
	fresh := start(&g, "a", false)
	g.Wrote("a", result{Value: 2})
	for _, c := range []*call{old, fresh} {
		<-c.Done()
		<-c.OvertakenBy.Done()
		assert.Equal(t, 2, c.OvertakenBy.Result.Value)
	}
	assert.Zero(t, g.Len())
}

// A finished call is reusable unless another waiter, call, write or holder may still reference it.
func TestReusable(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*group, *call)
		reusable  bool
	}{
		"alone":       {func(*group, *call) {}, true},
		"invalidated": {func(g *group, _ *call) { g.Invalidate("a") }, true},
		"was held":    {func(g *group, _ *call) { g.Hold("a").Release() }, true},
		"is held":     {func(g *group, _ *call) { g.Hold("a") }, false},
		"overtaken":   {func(g *group, _ *call) { g.Write("a", result{}) }, false},
		"newer call": {func(g *group, _ *call) {
			g.Invalidate("a")
			start(g, "a", false)
		}, false},
		"joined, left": {func(_ *group, c *call) {
			c.Join()
			c.Leave(false)
		}, false},
	} {
		var g group
		first := start(&g, "a", false)
		assert.False(t, first.Reusable(), name)
		c.meanwhile(&g, first)
		first.Finish(&result{})
		assert.Equal(t, c.reusable, first.Reusable(), name)
	}
}
