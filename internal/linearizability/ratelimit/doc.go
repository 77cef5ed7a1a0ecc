// Package ratelimit checks that concurrent decisions of a Limiter, Keyed, Plans, Quotas or Slots are those
// of a sequential model in some order.
package ratelimit
