//go:build !d6f9337 && !05be7ea && !4eb3192 && !d915879 && !36c4187 && !c96cc88 && !9af3b7f && !c911fbe && !385c4c2 && !18c87e6 && !5692199 && !82e0da1 && !892dfd0 && !f1c7ba1 && !3b75892 && !23d9d99 && !2ecf2d2 && !361e493 && !108e3d0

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
