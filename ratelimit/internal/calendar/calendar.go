// Package calendar implements daily and monthly quota arithmetic and an in-memory usage store.
// ratelimit.Quotas uses both, and redislimit.Quotas uses the store as its fallback. The store is
// tested in package ratelimit's quota_test.go.
//
// The exported API must remain backward compatible, because released versions of the redislimit
// module import this package and may be built with a newer distkit.
package calendar

import (
	"errors"
	"fmt"
	"time"
)

// MaxAmount is the largest amount and the largest usage. The sum of two is exact in a float64, which is
// what the scripts of Redis count with.
const MaxAmount = int64(1) << 52

// Quota is the type behind ratelimit.Quota, which converts to it. The zero Quota stands for none.
type Quota struct {
	amount int64
	unit   unit
	day    int // the day of the month on which a monthly period begins
	zone   *time.Location
}

type unit uint8

const (
	daily unit = iota + 1
	monthly
)

// Daily returns the quota of amount events for each day in zone.
func Daily(amount int64, zone *time.Location) Quota {
	return Quota{amount: min(amount, MaxAmount), unit: daily, day: 1, zone: zone}
}

// Monthly returns the quota of amount events for each month that begins on that day in zone.
func Monthly(amount int64, day int, zone *time.Location) Quota {
	return Quota{amount: min(amount, MaxAmount), unit: monthly, day: day, zone: zone}
}

// Amount returns the number of events in a period.
func (q Quota) Amount() int64 { return q.amount }

// Check returns an error if an argument of Daily or Monthly was out of range.
func (q Quota) Check() error {
	switch {
	case q.amount < 0:
		return fmt.Errorf("amount of the quota is %d, want at least 0", q.amount)
	case q.day < 1 || q.day > 31:
		return fmt.Errorf("billing day of the quota is %d, want 1 to 31", q.day)
	case q.zone == nil:
		return errors.New("time zone of the quota is nil, want one such as time.UTC")
	}
	return nil
}

// Period returns the period that contains t, with start <= t < end. q must pass Check.
func (q Quota) Period(t time.Time) (start, end time.Time) {
	year, month, day := t.In(q.zone).Date()
	// boundary returns the start of the period that begins i days or months after the date of t.
	boundary := func(i int) time.Time {
		if q.unit == daily {
			return startOfDay(year, month, day+i, q.zone)
		}
		month := month + time.Month(i)
		lastDay := time.Date(year, month+1, 0, 0, 0, 0, 0, time.UTC).Day()
		return startOfDay(year, month, min(q.day, lastDay), q.zone)
	}

	start = boundary(0)
	if t.Before(start) { // the billing day of this month is still to come
		return boundary(-1), start
	}
	for i := 1; ; i++ { // more than once only if the clocks were set back across midnight
		end = boundary(i)
		if t.Before(end) {
			return start, end
		}
		start = end
	}
}

// startOfDay returns the first instant of a date in zone. Where daylight saving time changes at
// midnight, that time occurs twice or never, and time.Date may choose either side.
func startOfDay(year int, month time.Month, day int, zone *time.Location) time.Time {
	midnight := time.Date(year, month, day, 0, 0, 0, 0, time.UTC).Unix() // on the clocks of the zone
	t := time.Date(year, month, day, 0, 0, 0, 0, zone)
	_, offset := t.Zone()
	changed, nextChange := t.ZoneBounds()
	if t.Unix()+int64(offset) < midnight { // the clocks skip midnight, and t is on the day before
		return nextChange
	}
	if changed.IsZero() {
		return t
	}
	_, earlierOffset := changed.Add(-1).Zone()
	if first := midnight - int64(earlierOffset); first < changed.Unix() { // midnight came before the change too
		return time.Unix(first, 0).In(zone)
	}
	if t.Unix()+int64(offset) > midnight { // the clocks skip midnight, and the day begins with the change
		return changed
	}
	return t
}
