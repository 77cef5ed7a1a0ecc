package ratelimit_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
)

func TestDebtors(t *testing.T) {
	var at time.Duration
	k := must(ratelimit.NewKeyed(ratelimit.PerMinute(6), ratelimit.WithSecret(secret), manualClock(&at)))
	k.TakeHash(1, 1)
	at = time.Minute
	want := map[int64]int{}
	for i := range 500 {
		k.TakeHash(uint64(1000+i), 1+int64(i%6))
		want[5-int64(i%6)]++
	}
	got := map[int64]int{}
	last := uint64(0)
	for h, r := range k.Debtors() {
		assert.Greater(t, h, last, "hashes should be in ascending order")
		last = h
		got[r.Remaining]++
		k.KeyHash(h).Allow() // the limiter is usable during iteration
	}
	assert.Equal(t, want, got, "Debtors should yield only keys with debt")
	for range k.Debtors() {
		break
	}
	for range new(ratelimit.Keyed).Debtors() {
		t.Error("a zero Keyed yielded a debtor")
	}
}
