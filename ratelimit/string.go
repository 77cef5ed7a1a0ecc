package ratelimit

import "fmt"

// There is no LogValue method, because importing log/slog would increase the size of small programs.

// String returns a one-line summary, such as ratelimit.SlidingLog(limit=5/h).
func (l *SlidingLog) String() string {
	return fmt.Sprintf("ratelimit.SlidingLog(limit=%v)", l.Limit())
}
