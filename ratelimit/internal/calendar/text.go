package calendar

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	noQuota   = "no quota"
	unlimited = "unlimited" // is only read, so that earlier releases can read all that Text writes
)

// String describes q for a log.
func (q Quota) String() string { return q.describe(q.zone.String()) }

func (q Quota) describe(zone string) string {
	switch q.unit {
	case daily:
		return fmt.Sprintf("%d a day in %s", q.amount, zone)
	case monthly:
		return fmt.Sprintf("%d a month from day %d in %s", q.amount, q.day, zone)
	}
	return noQuota
}

const (
	offsetLayout = "UTC-07:00"  // the form of a zone without changes
	maxOffset    = 25*3600 - 60 // in seconds, the largest that time.Parse reads
)

// Text returns a description that Parse reads, or the error of Check.
func (q Quota) Text() (string, error) {
	if q == (Quota{}) {
		return noQuota, nil
	}
	if err := q.Check(); err != nil {
		return "", err
	}
	now := time.Now().In(q.zone)
	if since, until := now.ZoneBounds(); q.zone == time.UTC || q.zone == time.Local || !since.IsZero() || !until.IsZero() {
		return q.String(), nil
	}
	if _, offset := now.Zone(); offset%60 != 0 || max(offset, -offset) > maxOffset {
		return "", fmt.Errorf("offset of the time zone is %d s, want whole minutes, below 25 hours", offset)
	}
	return q.describe(now.Format(offsetLayout)), nil
}

// Parse returns the quota that s describes. It passes Check, unless it is the zero Quota.
func Parse(s string) (Quota, error) {
	s = strings.Join(strings.Fields(s), " ")
	if strings.EqualFold(s, noQuota) {
		return Quota{}, nil
	}
	if strings.EqualFold(s, unlimited) {
		// Not a month, whose usage would all count against a daily quota that the key gets later.
		return Daily(MaxAmount, time.UTC), nil
	}
	p, ok := split(s)
	if !ok {
		return Quota{}, errors.New(`want a text such as "1000 a day", "1000 a month from day 15 in Europe/Berlin" or "unlimited"`)
	}
	// On digits, these fail only with the largest value, which is then cut or refused.
	amount, _ := strconv.ParseInt(p.amount, 10, 64)
	if strings.EqualFold(p.amount, unlimited) {
		amount = MaxAmount
	}
	day, _ := strconv.Atoi(cmp.Or(p.day, "1"))
	zone, err := parseZone(cmp.Or(p.zone, "UTC"))
	switch {
	case err != nil:
		return Quota{}, err
	case strings.EqualFold(p.unit, "month"):
		q := Monthly(amount, day, zone)
		return q, q.Check()
	case p.day != "":
		return Quota{}, errors.New("a daily quota has a billing day, want none")
	}
	return Daily(amount, zone), nil
}

func parseZone(name string) (*time.Location, error) {
	if strings.EqualFold(name, "UTC") {
		return time.UTC, nil
	}
	if t, err := time.Parse(offsetLayout, name); err == nil {
		_, offset := t.Zone()
		return time.FixedZone(name, offset), nil
	}
	return time.LoadLocation(name)
}
