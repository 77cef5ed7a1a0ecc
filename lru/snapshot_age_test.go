package lru_test

import (
	"bytes"
	"io"
	"maps"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

// restorable is what all cache types have in common for these tests.
type restorable interface {
	ReadFrom(r io.Reader) (int64, error)
	ReadFromAged(r io.Reader, age time.Duration) (int64, error)
	TTL(key int) (time.Duration, bool)
}

func TestTTLsRunWhileStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const token, license = 1, 2
		saved := must(lru.NewConcurrent[int, int](10, lru.WithTTL(time.Hour)))
		saved.Set(token, 0)
		saved.SetWithTTL(license, 0, 30*24*time.Hour)
		encoded := encode(t, saved)
		time.Sleep(24 * time.Hour)

		for _, c := range []restorable{
			new(lru.Cache[int, int]),
			must(lru.NewConcurrent[int, int](10, lru.WithTTL(time.Hour))),
			newBacked(t, 10, newFakeStore(t, nil), lru.Backing[int]{}),
		} {
			daysLeft := func() float64 {
				_, ok := c.TTL(token)
				assert.False(t, ok, "%T", c)
				left, _ := c.TTL(license)
				return left.Hours() / 24
			}
			must(c.ReadFrom(bytes.NewReader(encoded)))
			assert.Equal(t, 29.0, daysLeft(), "%T must not cap a restored TTL", c)
			for age, want := range map[time.Duration]float64{time.Minute: 29, 24 * time.Hour: 29, 48 * time.Hour: 28} {
				must(c.ReadFromAged(bytes.NewReader(encoded), age))
				assert.Equal(t, want, daysLeft(), "%T with age %v", c, age)
			}
		}
	})
}

// The writer's clock may be ahead of the reader's.
func TestSnapshotFromTheFuture(t *testing.T) {
	var encoded []byte
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(24 * time.Hour)
		encoded = encode(t, newDigitCache(lru.WithTTL(time.Hour)))
	})
	synctest.Test(t, func(t *testing.T) { // every bubble starts at the same time
		left, _ := restore(t, encoded, new(lru.Cache[int, int])).TTL(1)
		assert.Equal(t, time.Hour, left)
	})
}

// Version 0 does not record when it was written, so its TTLs resume.
func TestReadFromVersion0WithTTLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		encoded := must(os.ReadFile("testdata/v0/lifetimes.bin"))
		time.Sleep(24 * time.Hour)
		c := restore(t, encoded, must(lru.New[string, uint32](5, lru.WithSliding())))
		assert.Equal(t, map[string]uint32{"a": 1, "b": 2}, maps.Collect(c.All()))
		left, _ := c.TTL("a")
		assert.Equal(t, 59*time.Minute, left)

		must(c.ReadFromAged(bytes.NewReader(encoded), time.Minute))
		assert.Equal(t, []string{"a"}, keysOf(c.All()))
	})
}

// The snapshot's writer pinned the entry that weighs 0, and had no capacity to spare for it.
func TestReadFromWithZeroWeights(t *testing.T) {
	encoded := must(os.ReadFile("testdata/v0/weighted.bin"))
	c := restore(t, encoded, must(lru.New[string, uint32](6, lru.WithWeigher(func(_ string, v uint32) uint32 { return v }))))
	assert.ElementsMatch(t, []string{"pinned", "one", "two", "three"}, keysOf(c.All()))

	c.Set("pinned", 0)
	assert.Equal(t, 3, c.Len(), "a write should end the pin")
}
