package ratelimit_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParseLimit(t *testing.T) {
	day := 24 * time.Hour
	for s, want := range map[string]ratelimit.Limit{
		"100/s":                       {Events: 100, Period: time.Second, Burst: 100},
		"5/10s":                       {Events: 5, Period: 10 * time.Second, Burst: 5},
		"1000/h;burst=50":             {Events: 1000, Period: time.Hour, Burst: 50},
		"7/day":                       {Events: 7, Period: day, Burst: 7},
		"20/7d":                       {Events: 20, Period: 7 * day, Burst: 20},
		"3/1m30s":                     {Events: 3, Period: 90 * time.Second, Burst: 3},
		"2/m":                         {Events: 2, Period: time.Minute, Burst: 2},
		"1/1.5h":                      {Events: 1, Period: 90 * time.Minute, Burst: 1},
		"1/ms":                        {Events: 1, Period: time.Millisecond, Burst: 1},
		"9/µs":                        {Events: 9, Period: time.Microsecond, Burst: 9},
		"1/ns":                        {Events: 1, Period: 1, Burst: 1},
		"1/1h2m3s":                    {Events: 1, Period: time.Hour + 2*time.Minute + 3*time.Second, Burst: 1},
		"unlimited":                   ratelimit.Unlimited,
		"1152921504606846975/106751d": {Events: 1<<60 - 1, Period: 106751 * day, Burst: 1<<60 - 1},
	} {
		got, err := ratelimit.ParseLimit(s)
		require.NoError(t, err, s)
		assert.Equal(t, want, got, s)
		back, err := ratelimit.ParseLimit(got.String())
		require.NoError(t, err, "%s was written as %s", s, got)
		assert.Equal(t, got, back)
	}
	for s, want := range map[string]string{
		"100/1s": "100/s", "5/60s": "5/m", "5/24h": "5/day", "5/168h": "5/7d", "1/sec": "1/s", "4/7200s": "4/2h", "4/5400s": "4/1h30m",
		"4/61s": "4/1m1s", "4/d;burst=4": "4/day", "4/hour;burst=5": "4/h;burst=5", "6/60m": "6/h", "1/second": "1/s", "1/minute": "1/m", "1/min": "1/m",
	} {
		got, err := ratelimit.ParseLimit(s)
		require.NoError(t, err, s)
		assert.Equal(t, want, got.String())
	}
	for _, s := range []string{
		"", "100", "/s", "100/", "0/s", "-1/s", "+1/s", "1.5.0/s", "0.0/s", "./s", "1.5e3/s", "2.5/s;burst=2.5", "99999999999999999999.5/s", "paused;burst=1", "1e3/s", "9223372036854775808/s", "1/0s", "1/-1s", "1/0d", "1/d1",
		"1/99999999999d", "1/9223372036854775808ns", "1/s;", "1/s;burst=", "1/s;burst=0", "1/s;burst=-1", "1/s;burst=x", "1/s;5", "1/s;burst=5;burst=6",
		"1/s;burst=9223372036854775807", "1/fortnight", "unlimited;burst=5", "0x10/s", "1_000/s", "9223372036854775807/106751d",
	} {
		_, err := ratelimit.ParseLimit(s)
		require.ErrorIs(t, err, ratelimit.ErrInvalidLimit, s)
		assert.Contains(t, err.Error(), s)
	}
	_, err := ratelimit.ParseLimit("12/x")
	assert.EqualError(t, err, `ratelimit: invalid limit: "12/x": the unit "x" is unknown, want ms, s, min, h, day or week, as in 100/s or 1000/h;burst=50`)
}

func TestParseLimitAlternateSyntax(t *testing.T) {
	for s, want := range map[string]string{
		"5/15min": "5/15m", "100/MINUTE": "100/m", "100/s\n": "100/s", "\ufeff 1 / s\r\n": "1/s", "Unlimited": "unlimited",
		"1000/h; burst=50": "1000/h;burst=50", "1000/h, burst: 50": "1000/h;burst=50", "10r/s burst=20": "10/s;burst=20",
		"100 per minute": "100/m", "10 requests per 5 seconds": "10/5s", "1000-H": "1000/h", "3/2 weeks": "3/14d",
		"1/1.5 days": "1/36h", "1/1 hour 30 mins": "1/1h30m", "1/+.5s": "1/500ms",
	} {
		got, err := ratelimit.ParseLimit(s)
		require.NoError(t, err, s)
		assert.Equal(t, want, got.String(), s)
	}
	for s, want := range map[string]string{
		"1/month": "months and years vary", "100/60": "has no unit", "1,000/h": "plain digits", "10k/s": "plain digits", "0,5/s": "plain digits",
		"1/0s": "positive period", "1/1h-5m": "positive period", "1/300000d": "too long", "5/s;100/m": "several slashes",
		"99999999999999999999/s": "too large", "1/s nodelay": "only numbers with units", "1/s;burst=0": "events in the burst",
	} {
		_, err := ratelimit.ParseLimit(s)
		assert.ErrorContains(t, err, want, s)
	}
}

func TestLimitAsText(t *testing.T) {
	var config struct{ API, Login ratelimit.Limit }
	require.NoError(t, json.Unmarshal([]byte(`{"API": "100/s;burst=20", "Login": "5/10m"}`), &config))
	assert.Equal(t, ratelimit.PerSecond(100).WithBurst(20), config.API)
	text, err := json.Marshal(config)
	require.NoError(t, err)
	assert.Equal(t, `{"API":"100/s;burst=20","Login":"5/10m"}`, string(text))

	require.ErrorIs(t, json.Unmarshal([]byte(`{"API": "fast"}`), &config), ratelimit.ErrInvalidLimit)
	assert.Equal(t, ratelimit.PerSecond(100).WithBurst(20), config.API, "a failed Unmarshal must not modify the limit")
	_, err = ratelimit.Limit{}.MarshalText()
	assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
}
