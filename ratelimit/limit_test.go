package ratelimit_test

import (
	"math"
	"math/big"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLimitConstructors(t *testing.T) {
	assert.Equal(t, ratelimit.Limit{Events: 3, Period: time.Second, Burst: 3}, ratelimit.PerSecond(3))
	assert.Equal(t, ratelimit.Limit{Events: 3, Period: time.Minute, Burst: 3}, ratelimit.PerMinute(3))
	assert.Equal(t, ratelimit.Limit{Events: 3, Period: time.Hour, Burst: 3}, ratelimit.PerHour(3))
	assert.Equal(t, ratelimit.Limit{Events: 3, Period: 24 * time.Hour, Burst: 3}, ratelimit.PerDay(3))
	assert.Equal(t, ratelimit.Limit{Events: 1, Period: 5 * time.Minute, Burst: 1}, ratelimit.Every(5*time.Minute))
	assert.Equal(t, ratelimit.Limit{Events: 3, Period: time.Second, Burst: 9}, ratelimit.PerSecond(3).WithBurst(9))
	assert.Equal(t, ratelimit.Unlimited, ratelimit.Unlimited.WithBurst(5))
	assert.Equal(t, "5/s", ratelimit.Limit{Events: 5, Period: time.Second}.String())
}

func TestInvalidLimits(t *testing.T) {
	second := time.Second
	for _, c := range []struct {
		limit   ratelimit.Limit
		wantErr string
	}{
		{ratelimit.Limit{}, "Events and Period are not set"},
		{ratelimit.Limit{Events: -5, Period: second}, "events is -5, want at least 1"},
		{ratelimit.Limit{Events: 5}, "period is 0s, want at least 1ns"},
		{ratelimit.Limit{Events: 5, Period: -second}, "period is -1s, want at least 1ns"},
		{ratelimit.Limit{Events: 5, Period: second, Burst: -1}, "burst is -1, want at least 1, or 0 for the number of events"},
		{ratelimit.Limit{Events: 5, Period: second, Burst: math.MaxInt64}, "burst of 5/s;burst=9223372036854775807 is 9223372036854775807, want at most 1152921504606846975"},
		{ratelimit.Limit{Events: 7, Period: 2, Burst: 5}, "burst of 7/2ns;burst=5 is 5, want a multiple of 2 at this rate"},
	} {
		_, err := ratelimit.New(c.limit)
		require.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
		assert.EqualError(t, err, "ratelimit: invalid limit: "+c.wantErr)
	}
	for _, c := range []struct {
		limit   ratelimit.Limit
		a       ratelimit.Algorithm
		wantErr string
	}{
		{ratelimit.PerSecond(5).WithBurst(6), ratelimit.FixedWindow, "burst of 5/s;burst=6 is 6, want the number of events, or 0, because a fixed window has no burst"},
		{ratelimit.Limit{Events: 1, Period: math.MaxInt64}, ratelimit.FixedWindow, "period is 2562047h47m16.854775807s, want at most 639480h0m0s in a fixed window"},
		{ratelimit.PerSecond(1 << 40), ratelimit.SlidingWindow, "events of 1099511627776/s is 1099511627776, want at most 1073741823 in a sliding window of that length"},
		{ratelimit.Limit{Events: 1 << 40, Period: time.Second}, ratelimit.FixedWindow, "events of 1099511627776/s is 1099511627776, want at most 1073741823 in a fixed window of that length"},
	} {
		_, err := ratelimit.New(c.limit, ratelimit.WithAlgorithm(c.a))
		require.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
		assert.EqualError(t, err, "ratelimit: invalid limit: "+c.wantErr)
	}
}

func FuzzParseLimit(f *testing.F) {
	for _, s := range []string{"100/s", "5/10s;burst=7", "7/day", "unlimited", "1/1h2m3s", "3/0.1us", "9223372036854775807/ns", "1/s;burst=1152921504606846975", "1/x"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		l, err := ratelimit.ParseLimit(s)
		if err != nil {
			require.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
			require.Zero(t, l)
			return
		}
		_, err = ratelimit.New(l)
		require.NoError(t, err, "New must accept every parsed limit")
		back, err := ratelimit.ParseLimit(l.String())
		require.NoError(t, err)
		require.Equal(t, l, back)
	})
}

func TestShare(t *testing.T) {
	for text, want := range map[string]string{
		"1000/s": "250/s", "10/s": "5/2s;burst=2", "7/m;burst=50": "7/4m;burst=12", "6/m;burst=4": "3/2m;burst=1", "unlimited": "unlimited",
	} {
		share, err := must(ratelimit.ParseLimit(text)).Share(4)
		require.NoError(t, err)
		assert.Equal(t, want, share.String(), text)
	}
	withoutBurst := ratelimit.Limit{Events: 8, Period: time.Second}
	assert.Equal(t, ratelimit.PerSecond(2), must(withoutBurst.Share(4)), "the burst should default to Events")
	assert.Equal(t, ratelimit.PerSecond(8), must(withoutBurst.Share(1)))

	longest := ratelimit.Limit{Events: 3, Period: math.MaxInt64, Burst: 9}
	for want, share := range map[string]func() (ratelimit.Limit, error){
		"number of servers is 0, want at least 1":                          func() (ratelimit.Limit, error) { return ratelimit.PerSecond(5).Share(0) },
		"number of servers is -1, want at least 1":                         func() (ratelimit.Limit, error) { return ratelimit.Unlimited.Share(-1) },
		"events is -5, want at least 1":                                    func() (ratelimit.Limit, error) { return ratelimit.PerSecond(-5).Share(2) },
		"burst of 5/s is 5, want at least 8, one event for each server":    func() (ratelimit.Limit, error) { return ratelimit.PerSecond(5).Share(8) },
		"too long to share among 2 servers, want at most 1281023h53m38.42": func() (ratelimit.Limit, error) { return longest.Share(2) },
	} {
		_, err := share()
		require.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
		assert.ErrorContains(t, err, want)
	}
}

// The shares of all servers must add up to exactly the original rate, and to at most the original
// burst.
func FuzzShare(f *testing.F) {
	f.Add(int64(10), int64(time.Second), int64(10), 4)
	f.Add(int64(1), int64(time.Minute), int64(7), 7)
	f.Fuzz(func(t *testing.T, events, period, burst int64, servers int) {
		whole := ratelimit.Limit{Events: events, Period: time.Duration(period), Burst: burst}
		share, err := whole.Share(servers)
		if err != nil || whole == ratelimit.Unlimited {
			return
		}
		if burst == 0 {
			burst = events
		}
		n := big.NewInt(int64(servers))
		ours := new(big.Int).Mul(big.NewInt(share.Events), big.NewInt(period))
		require.Zero(t, ours.Mul(ours, n).Cmp(new(big.Int).Mul(big.NewInt(events), big.NewInt(int64(share.Period)))), "%v of %v", share, whole)
		require.Positive(t, share.Burst)
		require.LessOrEqual(t, share.Burst, burst/int64(servers))
	})
}

func TestFractionalRates(t *testing.T) {
	tenth := 0.1 // not a constant, so that the sums below have floating-point rounding errors
	for rate, want := range map[float64]string{
		2.5: "5/2s;burst=3", 0.5: "1/2s", 1.0 / 3: "1/3s", tenth + 0.2: "3/10s;burst=1", 7: "7/s", (tenth + 0.2) * 10: "3/s",
		99.99: "9999/1m40s;burst=100", 1.0 / 3600: "1/h", math.Inf(1): "unlimited", math.MaxFloat64: "unlimited",
	} {
		assert.Equal(t, want, ratelimit.Per(rate, time.Second).String(), rate)
	}
	for text, want := range map[string]string{
		"2.5/s": "5/2s;burst=3", "0.5 req per minute": "1/2m", ".25/s;burst=4": "1/4s;burst=4", "10.0/h": "10/h", "1.5/2s": "3/4s;burst=2",
	} {
		assert.Equal(t, want, must(ratelimit.ParseLimit(text)).String(), text)
	}
	for _, period := range []time.Duration{time.Second, math.MaxInt64, 0, -1} {
		for _, rate := range []float64{0, -0.5, math.NaN(), math.Inf(-1), 1e19} {
			_, err := ratelimit.New(ratelimit.Per(rate, period))
			assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit, "%v per %v", rate, period)
		}
	}

	for _, period := range []time.Duration{time.Microsecond, time.Second, 24 * time.Hour} {
		for rate := 1e-4; rate < 1e3; rate *= 1.037 {
			l := ratelimit.Per(rate, period)
			require.InEpsilon(t, rate/float64(period), float64(l.Events)/float64(l.Period), 1e-9, "%v per %v is %v", rate, period, l)
			require.Equal(t, int64(math.Ceil(rate)), l.Burst)
			require.Equal(t, l, must(ratelimit.ParseLimit(l.String())))
		}
	}
	assert.Equal(t, ratelimit.Every(math.MaxInt64), ratelimit.Per(1e-300, time.Second))
}

// burstlessLimiters has a constructor for each kind of limiter without a burst, by its name in errors.
var burstlessLimiters = map[string]func(ratelimit.Limit) error{
	"fixed window": func(l ratelimit.Limit) error {
		_, err := ratelimit.New(l, ratelimit.WithAlgorithm(ratelimit.FixedWindow))
		return err
	},
	"sliding window": func(l ratelimit.Limit) error {
		_, err := ratelimit.NewKeyed(l, ratelimit.WithAlgorithm(ratelimit.SlidingWindow))
		return err
	},
	"SlidingLog": func(l ratelimit.Limit) error {
		_, err := ratelimit.NewSlidingLog(l)
		return err
	},
}

// Raising the burst of an uneven share would multiply the limit, so the error must not ask for that.
func TestUnevenShareInWindow(t *testing.T) {
	for kind, create := range burstlessLimiters {
		err := create(must(ratelimit.PerDay(1000).Share(3)))
		require.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
		assert.EqualError(t, err, "ratelimit: invalid limit: burst of 1000/3d;burst=333 is 333, but a "+kind+
			" has no burst and would allow all 1000 events immediately; if the limit comes from Share, divide the event count"+
			" by the number of servers instead, rounding down; otherwise, set the burst to 0")

		for events := int64(1); events <= 20; events++ {
			for servers := 1; int64(servers) <= events; servers++ {
				err := create(must(ratelimit.PerMinute(events).Share(servers)))
				if events%int64(servers) == 0 {
					assert.NoError(t, err)
				} else {
					assert.ErrorContains(t, err, "divide the event count")
				}
			}
		}
	}
}

// A fractional rate also has a burst below its event count, and there the burst should be raised.
func TestFractionalRateInWindow(t *testing.T) {
	for kind, create := range burstlessLimiters {
		assert.EqualError(t, create(ratelimit.Per(2.5, time.Second)),
			"ratelimit: invalid limit: burst of 5/2s;burst=3 is 3, want the number of events, or 0, because a "+kind+" has no burst")
		assert.ErrorContains(t, create(ratelimit.Per(2.4, time.Second)), "otherwise, set the burst to 0")
		assert.NoError(t, create(ratelimit.Per(2.5, time.Second).WithBurst(0)))
		assert.NoError(t, create(ratelimit.Per(2.4, time.Second).WithBurst(0)))
	}
}
