package ratelimit_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
)

func TestOptionErrors(t *testing.T) {
	l := ratelimit.PerSecond(1)
	for wantErr, opts := range map[string][]ratelimit.Option{
		"ratelimit: option 0 of New is nil":                                                   {nil},
		"ratelimit: clock is nil, want a function that returns the time":                      {ratelimit.WithClock(nil)},
		"ratelimit: algorithm is algorithm 9, want TokenBucket, FixedWindow or SlidingWindow": {ratelimit.WithAlgorithm(9)},
		"ratelimit: WithAlign does not apply to a token bucket, which has no windows":         {ratelimit.WithAlign(time.Unix(0, 0))},
	} {
		_, err := ratelimit.New(l, opts...)
		assert.EqualError(t, err, wantErr)
	}
}

func TestKeyedOptionErrors(t *testing.T) {
	for wantErr, opts := range map[string][]ratelimit.Option{
		"ratelimit: maximum number of keys is -1, want at least 1, or 0 for no limit":    {ratelimit.WithMaxKeys(-1)},
		"ratelimit: WithFull does not apply without WithMaxKeys":                         {ratelimit.WithMaxKeys(0), ratelimit.WithFull(ratelimit.AdmitNew)},
		"ratelimit: policy is full policy 7, want RefuseNew, AdmitNew or EvictLeastDebt": {ratelimit.WithMaxKeys(1), ratelimit.WithFull(7)},
	} {
		_, err := ratelimit.NewKeyed(ratelimit.PerSecond(1), opts...)
		assert.EqualError(t, err, wantErr)
	}
	_, err := ratelimit.NewKeyed(ratelimit.PerSecond(1), ratelimit.WithMaxKeys(0))
	assert.NoError(t, err)
	_, err = ratelimit.New(ratelimit.PerSecond(1), ratelimit.WithMaxKeys(1))
	assert.EqualError(t, err, "ratelimit: WithMaxKeys does not apply to New")
	_, err = ratelimit.NewKeyedMulti(nil)
	assert.EqualError(t, err, "ratelimit: number of limits is 0, want 1 to 16")
	multi := must(ratelimit.NewKeyedMulti([]ratelimit.Limit{ratelimit.PerSecond(1)}))
	assert.EqualError(t, multi.SetLimit(ratelimit.PerSecond(2)), "ratelimit: SetLimit does not apply to a Keyed created by NewKeyedMulti")
	keyed := must(ratelimit.NewKeyed(ratelimit.PerSecond(1)))
	assert.ErrorIs(t, keyed.SetLimit(ratelimit.Limit{}), ratelimit.ErrInvalidLimit)
}

func TestEvictLeastDebtWithWindows(t *testing.T) {
	for _, a := range []ratelimit.Algorithm{ratelimit.FixedWindow, ratelimit.SlidingWindow} {
		_, err := ratelimit.NewKeyed(ratelimit.PerSecond(1), ratelimit.WithAlgorithm(a), ratelimit.WithMaxKeys(10), ratelimit.WithFull(ratelimit.EvictLeastDebt))
		assert.ErrorContains(t, err, "EvictLeastDebt does not apply to a "+a.String())
	}
}

func TestAlignWithoutDate(t *testing.T) {
	zone, err := time.LoadLocation("America/New_York")
	if err != nil {
		t.Skip(err)
	}
	align := func(at time.Time) error {
		_, err := ratelimit.New(ratelimit.PerDay(1), ratelimit.WithAlgorithm(ratelimit.FixedWindow), ratelimit.WithAlign(at))
		return err
	}
	assert.ErrorContains(t, align(must(time.ParseInLocation("15:04", "09:00", zone))), "give it a real date")
	assert.NoError(t, align(must(time.Parse("15:04", "09:00"))))
	assert.NoError(t, align(time.Date(2026, 1, 1, 9, 0, 0, 0, zone)))
}
