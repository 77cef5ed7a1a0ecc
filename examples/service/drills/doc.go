// Package drills tests distkit through outages of real processes: a service and a replicated store, with
// PostgreSQL, Redis and nginx. The tests need Linux, and run only if DISTKIT_SLOW_TESTS is 1.
//
// They mostly wait, because a dead node is logged only after five minutes, so run them with -parallel 9.
package drills
