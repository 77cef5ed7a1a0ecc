package lru

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// warmKeys is the number of keys preloaded into Redis. They are read round-robin, so every read
// misses the small local cache.
const warmKeys = 2000

var errDatabase = errors.New("the read reached the database even though the value is in Redis")

// secondLevelProgram reads from the L2 cache over 30 connections, the go-redis default on two
// cores.
func (s *servers) secondLevelProgram(t *testing.T, w *curves.World) curves.Program {
	s.start(t, w)
	secondLevel := redislru.WithSecondLevel(time.Hour)
	keys := make([]int, warmKeys)
	for i := range keys {
		keys[i] = i
	}
	loader, err := redislru.New(s.connect(t, w), logName, warmKeys, instantStore{}, secondLevel, redislru.WithTimeout(time.Second))
	require.NoError(t, err)
	_, err = loader.GetMany(t.Context(), keys)
	require.NoError(t, err)
	require.NoError(t, loader.Close(t.Context()))

	client := redis.NewClient(&redis.Options{Addr: nodeAddress(0), Dialer: w.Dial, PoolSize: 20, PipelinePoolSize: 10, Protocol: 2, DisableIdentity: true})
	t.Cleanup(func() { client.Close() })
	database := lru.ReadOnly(func(context.Context, int) (int, error) { return 0, errDatabase })
	reader, err := redislru.New(client, logName, 10, database, secondLevel)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, reader.Close(t.Context())) })
	return curves.Program{Request: func(ctx context.Context, i int) error {
		_, err := reader.Get(ctx, i%warmKeys)
		return err
	}}
}

// secondLevelBaseline sends one GET per read, using as many connections as it needs.
func (s *servers) secondLevelBaseline(t *testing.T, w *curves.World) curves.Program {
	s.start(t, w)
	for key := range warmKeys {
		s.do("set", strconv.Itoa(key), "value")
	}
	client := s.connect(t, w)
	return curves.Program{Request: func(ctx context.Context, i int) error {
		return client.Get(ctx, strconv.Itoa(i%warmKeys)).Err()
	}}
}

// Without batching, 30 connections could handle only 1,500 reads per second at a 20 ms round-trip
// time. The simulated Redis has unlimited capacity, so a load of 1 is defined as 5,000 reads per
// second.
func TestSecondLevel(t *testing.T) {
	const cautious = "a new cache spends its first 500 ms opening connections, and keeps batches small in case values are large"
	s := &servers{relay: startRelay(t)}
	for _, curve := range []curves.Curve{
		{Distance: ms},
		{Distance: 20 * ms, Gate: []float64{1}},
		{Distance: 70 * ms, Except: curves.Exception{Reason: cautious, Until: 0.9, Failed: 0.3, Wait: 80 * ms, Work: 200}},
	} {
		curve.Distkit = s.secondLevelProgram
		curve.Plain = s.secondLevelBaseline
		curve.Capacity = 5000
		curve.Deadline = time.Second
		curve.Duration = 2 * time.Second
		t.Run(curve.Distance.String(), func(t *testing.T) { curves.Check(t, curve) })
	}
}
