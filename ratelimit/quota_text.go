package ratelimit

import (
	"fmt"
	"strings"

	"github.com/distkit/distkit/ratelimit/internal/calendar"
)

// String describes q, as in "1000 a month from day 15 in Europe/Berlin".
func (q Quota) String() string { return calendar.Quota(q).String() }

// MarshalText returns the text of String. A zone with a fixed offset is written as in "UTC+05:30", because
// its name may mean another zone. The error wraps [ErrInvalidLimit].
func (q Quota) MarshalText() ([]byte, error) {
	text, err := calendar.Quota(q).Text()
	if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrInvalidLimit, err)
	}
	return []byte(text), nil
}

// UnmarshalText sets q to the quota that text describes. The billing day is 1 and the zone is UTC, unless
// the text names them:
//
//	1000 a month from day 15 in Europe/Berlin   5000000/month   100 per day in UTC-08:00   no quota
//
// The amount "unlimited" stands for the largest one, 2^52, and is written as that number. The word alone counts
// days in UTC, and "unlimited a month from day 15" names another period. "no quota" is the zero Quota, with
// which a key is refused.
//
// Zones are those of [time.LoadLocation]. The error wraps [ErrInvalidLimit].
func (q *Quota) UnmarshalText(text []byte) error {
	parsed, err := calendar.Parse(strings.TrimPrefix(string(text), "\ufeff"))
	if err != nil {
		return fmt.Errorf("%w: quota %.64q: %v", ErrInvalidLimit, text, err)
	}
	*q = Quota(parsed)
	return nil
}
