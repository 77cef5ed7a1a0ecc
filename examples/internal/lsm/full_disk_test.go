//go:build unix

package lsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/internal/fulldisk"
	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A write that fails on a full disk stores nothing and leaves the log unchanged. Writes succeed
// again as soon as there is space.
func TestStoreOnFullDisk(t *testing.T) {
	fulldisk.Test(t, func(t *testing.T, limit func(bytes uint64)) {
		dir := t.TempDir()
		s := mustOpen(t, dir, storage.FsyncGroup, memLimit)
		put(t, s, "before", []byte("value"))
		clean := s.log.written
		limit(uint64(clean) + 50)
		_, err := s.Put("large", make([]byte, 100))
		require.ErrorIs(t, err, storage.ErrReadOnly)
		_, err = s.Delete("before-with-a-key-that-needs-more-than-fifty-bytes")
		require.ErrorIs(t, err, storage.ErrReadOnly)
		info, err := os.Stat(s.log.f.Name())
		require.NoError(t, err)
		assert.Equal(t, clean, info.Size(), "the log contains a partial record")
		_, ok, err := s.Get("large")
		require.NoError(t, err)
		assert.False(t, ok, "a rejected write was stored")
		put(t, s, "small", []byte("fits"))

		limit(fulldisk.NoLimit)
		put(t, s, "after", []byte("value"))
		require.NoError(t, s.Close(storage.AsInCrash))
		s = mustOpen(t, dir, storage.FsyncGroup, memLimit)
		assert.Equal(t, map[string][]byte{"before": []byte("value"), "small": []byte("fits"), "after": []byte("value")}, readAll(t, s))
		require.NoError(t, s.Close(storage.Graceful))
	})
}

// The disk fills up and frees up at random, including during flushes and compactions. Acknowledged
// writes must survive, rejected writes must not be stored, and writes must resume soon after there
// is space.
func TestStoreOnIntermittentlyFullDisk(t *testing.T) {
	fulldisk.Test(t, func(t *testing.T, limit func(bytes uint64)) {
		rng := rand.New(rand.NewPCG(1, 2))
		dir := t.TempDir()
		model := map[string][]byte{}
		s := mustOpen(t, dir, storage.FsyncGroup, 4<<10)
		rejected := 0
		write := func(i int) error {
			key := fmt.Sprintf("key-%03d", rng.IntN(200))
			if rng.IntN(5) == 0 {
				_, err := s.Delete(key)
				if err == nil {
					delete(model, key)
				}
				return err
			}
			value := bytes.Repeat([]byte{byte(i)}, rng.IntN(200))
			durable, err := s.Put(key, value)
			if err == nil {
				require.NoError(t, durable())
				model[key] = value
			}
			return err
		}
		maxLimit := testkit.Size(t, 6<<10, 20<<10) // a few rounds need low limits to reject any write
		for round := range testkit.Cases(t, testkit.Size(t, 4, 30)) {
			limit(uint64(rng.IntN(maxLimit)))
			for i := range 200 {
				if err := write(i); err != nil {
					require.ErrorIs(t, err, storage.ErrReadOnly)
					rejected++
				}
			}
			limit(fulldisk.NoLimit)
			if round%3 == 0 {
				require.NoError(t, s.Close(storage.AsInCrash))
				s = mustOpen(t, dir, storage.FsyncGroup, 4<<10)
			}
			for i := range 30 {
				require.Eventually(t, func() bool { return write(i) == nil }, time.Minute, time.Millisecond)
			}
			all := readAll(t, s)
			require.Len(t, all, len(model), "round %d", round)
			for key, want := range model {
				require.Equal(t, string(want), string(all[key]), "round %d, %s", round, key)
			}
		}
		assert.NotZero(t, rejected)
		for i := range 100 { // a failed compaction is retried after the next flush
			require.NoError(t, write(i))
		}
		s.merging.Wait()
		assert.LessOrEqual(t, len(s.segments)-firstToMerge(s.segments), maxSegments)
		require.NoError(t, s.Close(storage.Graceful))
	})
}

// A failed sync leaves the log's contents unknown, so the store flushes the memtable to a segment.
// That also makes the failed write durable.
func TestStoreAfterFailedSync(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir, storage.FsyncGroup, memLimit)
	put(t, s, "first", []byte("value"))
	durable, err := s.Put("second", []byte("value"))
	require.NoError(t, err)
	require.NoError(t, s.log.f.Close()) // make the sync fail
	require.Error(t, durable())
	require.Eventually(t, func() bool { return durable() == nil }, time.Minute, time.Millisecond)
	put(t, s, "third", []byte("value"))
	require.NoError(t, s.Close(storage.AsInCrash))
	s = mustOpen(t, dir, storage.FsyncGroup, memLimit)
	for _, key := range []string{"first", "second", "third"} {
		_, ok, err := s.Get(key)
		require.NoError(t, err)
		assert.True(t, ok, key)
	}
	require.NoError(t, s.Close(storage.Graceful))
}
