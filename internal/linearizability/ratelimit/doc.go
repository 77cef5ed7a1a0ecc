// Package ratelimit checks that concurrent decisions of a Limiter or a Keyed are those of a
// sequential model in some order.
package ratelimit
