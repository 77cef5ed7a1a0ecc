package repocheck

import (
	"fmt"
	"log/slog"
	"reflect"
	"testing"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/merkle/blob"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/distkit/distkit/quorum/pbs"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ring"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Large types must print as a one-line summary. Otherwise fmt and log/slog would dump their entire
// contents.
func TestStringSummaries(t *testing.T) {
	must := func(v fmt.Stringer, err error) fmt.Stringer {
		require.NoError(t, err)
		return v
	}
	nodes := ring.Nodes("a", "b", "c")
	r, err := ring.New(nodes)
	require.NoError(t, err)
	assert.Equal(t, fmt.Sprint(r), fmt.Sprint(*r))

	for _, c := range []struct {
		value fmt.Stringer
		want  string
	}{
		{r, "ring.Ring(nodes=3 tokens=1536)"},
		{ring.NewLive(r), "ring.Live(nodes=3 tokens=1536)"},
		{must(ring.NewMaglev(nodes)), "ring.Maglev(nodes=3 entries=65537)"},
		{must(ring.NewRendezvous(nodes)), "ring.Rendezvous(nodes=3)"},
		{must(ring.NewTable(nodes, 2, ring.WithPartitions(64))), "ring.Table(nodes=3 partitions=64 replicas=2 version=1)"},
		{must(ring.NewBounded(r, 1.25)), "ring.Bounded(nodes=3 factor=1.25 load=0)"},
		{must(lru.New[string, int](100)), "lru.Cache(len=0 cap=100)"},
		{must(ratelimit.NewSlidingLog(ratelimit.PerHour(5))), "ratelimit.SlidingLog(limit=5/h)"},
		{must(blob.New()), "blob.Blob(bytes=0 chunk=16384)"},
		{new(tlog.Appender), "tlog.Appender(size=0)"},
		{new(tlog.Tiles), "tlog.Tiles(size=0)"},
		{new(pbs.Prediction), "pbs.Prediction(trials=0)"},
		{must(gossip.New("a")), "gossip.Table(name=a members=0 suspect=0 down=0)"},
		{must(vclock.NewCausal[int](vclock.ResumeActor("a"), 10)), "vclock.Causal(id=a pending=0)"},
	} {
		assert.Equal(t, c.want, fmt.Sprint(c.value))
		pointer := reflect.TypeOf(c.value)
		if none, ok := reflect.Zero(pointer).Interface().(slog.LogValuer); ok {
			assert.Equal(t, "<nil>", none.LogValue().String(), c.want)
		}
		assert.NotPanics(t, func() { _ = reflect.New(pointer.Elem()).Interface().(fmt.Stringer).String() }, c.want)
	}
}
