package compat

import (
	"slices"
	"time"

	"github.com/distkit/distkit/ratelimit"
)

// Release 671b859 added weekly quotas to the Quota text format.
func init() {
	laterSubjects = append(laterSubjects, func() []subject {
		berlin := must(time.LoadLocation("Europe/Berlin"))
		return slices.Concat(
			marshalSubjects("ratelimit/quota-weekly", ratelimit.Weekly(20_000, time.Monday, time.UTC), queryQuota),
			marshalSubjects("ratelimit/quota-weekly-sunday", ratelimit.Weekly(500, time.Sunday, berlin), queryQuota),
		)
	})
}
