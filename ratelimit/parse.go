package ratelimit

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/distkit/distkit/ratelimit/internal/rule"
)

const day = 24 * time.Hour

// periods lists the period units and their accepted names. Limit.String uses the first name.
var periods = []struct {
	period time.Duration
	names  []string
}{
	{day, []string{"day", "d", "days"}},
	{time.Hour, []string{"h", "hr", "hrs", "hour", "hours"}},
	{time.Minute, []string{"m", "min", "mins", "minute", "minutes"}},
	{time.Second, []string{"s", "sec", "secs", "second", "seconds"}},
	{time.Millisecond, []string{"ms", "millisecond", "milliseconds"}},
	{time.Microsecond, []string{"us", "µs", "μs", "microsecond", "microseconds"}},
	{time.Nanosecond, []string{"ns", "nanosecond", "nanoseconds"}},
}

// ParseLimit parses a limit of the form events/period, with an optional burst that defaults to the
// event count:
//
//	100/s   5/15min   7/day   3/1m30s   1000/h;burst=50   20/7d   2.5/s   unlimited   paused
//
// A fractional event count is interpreted as by [Per], and rounded up for the default burst.
//
// The period is a unit from ns to week, abbreviated or spelled out, or a sequence of numbers with
// units. Months and years are rejected because their length varies. Case and spaces between parts
// are ignored. These notations from other rate limiters are also accepted:
//
//	100 per minute   10 requests per 5 seconds   10r/s burst=20   1000-H
//
// In a shell, quote the limit, as in RATE="1000/h burst=50". An unquoted semicolon ends the command
// and silently drops the burst.
//
// Any limit that ParseLimit returns is valid for [New]. Errors wrap [ErrInvalidLimit].
func ParseLimit(s string) (Limit, error) {
	words := strings.Fields(strings.TrimPrefix(s, "\ufeff")) // strip a byte order mark, which some editors add
	l, err := parseLimit(strings.ToLower(strings.Join(words, " ")))
	if err != nil {
		return Limit{}, rule.Unparsable("%.64q: %v, as in 100/s or 1000/h;burst=50", s, err)
	}
	if _, err := bucketBuilder.rule(l); err != nil {
		return Limit{}, fmt.Errorf("%w, in %.64q", err, s)
	}
	return l, nil
}

// parseLimit implements ParseLimit. s must be lowercase, with single spaces between words.
func parseLimit(s string) (l Limit, err error) {
	switch s {
	case "unlimited":
		return unlimited, nil
	case "paused":
		return paused, nil
	}

	// Normalize "100 per minute" and "1000-h" to the slash form.
	s = strings.ReplaceAll(s, " per ", "/")
	if n := len(s) - len("-s"); n > 0 && s[n] == '-' && !strings.Contains(s, "/") {
		s = s[:n] + "/" + s[n+1:]
	}
	events, rest, ok := strings.Cut(s, "/")
	if !ok {
		return l, errors.New("want events, a slash and a period")
	}
	if strings.Contains(rest, "/") {
		return l, errors.New("there are several slashes, want one limit")
	}

	events = strings.TrimSpace(events)
	number := strings.TrimRight(events, letters)
	if noun := events[len(number):]; !slices.Contains(eventNouns, noun) {
		number = events
	}
	fraction, isFraction := parseFraction(number)
	if !isFraction {
		l.Events, err = parseCount(number, "events")
	}
	if err != nil {
		return l, err
	}

	period, burst, hasBurst := strings.Cut(rest, "burst")
	l.Burst = l.Events
	if hasBurst {
		period = strings.TrimRight(period, " ;,")
		l.Burst, err = parseCount(strings.TrimLeft(burst, " =:"), "events in the burst")
		if err != nil {
			return l, err
		}
	}
	if strings.Contains(period, ";") {
		return l, errors.New("want burst= and a positive number after the semicolon")
	}
	l.Period, err = parsePeriod(strings.TrimSpace(period))
	if err != nil || !isFraction {
		return l, err
	}

	if fraction == 0 || fraction >= 1<<63 {
		return l, errors.New("want a positive number of events below 2^63")
	}
	rate := Per(fraction, l.Period)
	if hasBurst {
		rate.Burst = l.Burst
	}
	return rate, nil
}

// parseFraction parses a number that consists of digits and exactly one decimal point.
func parseFraction(s string) (f float64, ok bool) {
	s = strings.TrimSpace(s)
	if strings.Trim(s, digits) != "." {
		return 0, false
	}
	f, err := strconv.ParseFloat(s, 64)
	return f, err == nil
}

// eventNouns lists the words that may follow the event count.
var eventNouns = []string{"", "r", "req", "reqs", "request", "requests", "event", "events"}

const (
	digits  = "0123456789"
	letters = "abcdefghijklmnopqrstuvwxyzµμ"
)

// parseCount parses a positive decimal number without a sign.
func parseCount(s, what string) (int64, error) {
	s = strings.TrimSpace(s)
	n, err := strconv.ParseUint(s, 10, 63)
	switch {
	case errors.Is(err, strconv.ErrRange):
		return 0, fmt.Errorf("the number of %s is too large, want less than 2^63", what)
	case err != nil && strings.IndexAny(s, digits) == 0:
		return 0, fmt.Errorf("the number of %s is %.20q, want plain digits", what, s)
	case n == 0:
		return 0, fmt.Errorf("want a positive number of %s", what)
	}
	return int64(n), nil
}

// parsePeriod parses a bare unit such as "min", or a sequence of numbers with units such as
// "1m30s".
func parsePeriod(s string) (sum time.Duration, err error) {
	if s != "" && strings.Trim(s, letters) == "" {
		s = "1" + s
	}
	s = strings.TrimPrefix(s, "+")
	for s != "" && s[0] != '-' {
		rest := strings.TrimLeft(s, digits+".")
		number := s[:len(s)-len(rest)]
		rest = strings.TrimSpace(rest)
		after := strings.TrimLeft(rest, letters)
		name := rest[:len(rest)-len(after)]
		if _, err := strconv.ParseFloat(number, 64); err != nil {
			return 0, fmt.Errorf("the period has %.20q, want only numbers with units", s)
		}
		unit, factor, err := parseUnit(name)
		if err != nil {
			return 0, err
		}
		d, err := time.ParseDuration(number + unit)
		if err != nil || d > (math.MaxInt64-sum)/factor {
			return 0, errors.New("the period is too long, want at most 292 years")
		}
		sum += d * factor
		s = strings.TrimSpace(after)
	}
	if sum == 0 || s != "" {
		return 0, errors.New("want a positive period")
	}
	return sum, nil
}

// parseUnit expresses the named unit as a multiple of a unit that time.ParseDuration accepts.
func parseUnit(name string) (unit string, factor time.Duration, err error) {
	for _, p := range periods {
		if !slices.Contains(p.names, name) {
			continue
		}
		if p.period == day {
			return "h", 24, nil
		}
		return p.names[0], 1, nil
	}
	switch strings.TrimSuffix(name, "s") {
	case "w", "wk", "week":
		return "h", 7 * 24, nil
	case "mo", "mon", "month", "y", "yr", "year":
		return "", 0, errors.New("months and years vary in length, want days such as 30d or another fixed period")
	case "":
		return "", 0, errors.New("a number in the period has no unit, want s, min, h, day or week after it")
	}
	return "", 0, fmt.Errorf("the unit %.20q is unknown, want ms, s, min, h, day or week", name)
}

// String returns l in the form that [ParseLimit] reads.
func (l Limit) String() string {
	switch l {
	case unlimited:
		return "unlimited"
	case paused:
		return "paused"
	}
	s := strconv.FormatInt(l.Events, 10) + "/" + formatPeriod(l.Period)
	if l.Burst != 0 && l.Burst != l.Events {
		s += ";burst=" + strconv.FormatInt(l.Burst, 10)
	}
	return s
}

// formatPeriod formats d as a bare unit ("h"), a number of days ("7d"), or a duration without
// trailing zero components ("1h30m").
func formatPeriod(d time.Duration) string {
	for _, p := range periods {
		if d == p.period {
			return p.names[0]
		}
	}
	if d > 0 && d%day == 0 {
		return strconv.FormatInt(int64(d/day), 10) + "d"
	}
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = s[:len(s)-2]
	}
	if strings.HasSuffix(s, "h0m") {
		s = s[:len(s)-2]
	}
	return s
}

// MarshalText returns the same text as String, or an error if [New] would reject the limit.
func (l Limit) MarshalText() ([]byte, error) {
	if _, err := bucketBuilder.rule(l); err != nil {
		return nil, err
	}
	return []byte(l.String()), nil
}

// UnmarshalText parses text with [ParseLimit].
func (l *Limit) UnmarshalText(text []byte) error {
	parsed, err := ParseLimit(string(text))
	if err != nil {
		return err
	}
	*l = parsed
	return nil
}
