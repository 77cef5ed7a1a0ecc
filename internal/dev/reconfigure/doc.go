// Package reconfigure tests what happens when a deploy changes options while state is live in Redis
// or in a snapshot.
//
// Each seed draws a history of four deploys. The first has a random configuration, and each later one
// either rolls back or edits up to three settings: options, parameters or the constructor. On Redis, the
// old and new processes overlap. Otherwise, the new one restores the old one's snapshot. Everything
// runs in virtual time, on miniredis.
//
// The tests assert only what a user would assume, whatever the options. Each exception is marked by a
// comment that starts with "Exception" and names the doc comment that explains it. Fix a new
// failure, or have the constructor or the restore reject the change. Add an exception only for what the
// library can neither fix nor detect.
//
// A failure prints its seed and the simplest history that still fails. To run one seed, or ten times as
// many as CI does:
//
//	go test ./internal/dev/reconfigure -run TestRedisLimits -seed 120
//	go test ./internal/dev/reconfigure -scale 20
//
// # Adding an option
//
// Add it to the settings at the top of its test's file. If it changes what users may assume, update
// the model below them. If it has no effect on stored state, list it in coverage_test.go instead.
//
// # Files
//
// Start with redis_slots_test.go, the shortest test. The other redis_ and snapshot_ files have the
// same structure, and share the rest:
//
//	subject_test.go      the loop over seeds
//	setting_test.go      settings and configurations
//	history_test.go      drawing, simplifying and printing a history
//	rollout_test.go      running a history
//	server_test.go       miniredis in virtual time
//	table_test.go        the data behind a Redis cache
//	limit_model_test.go  the assertions for rate limiters
//	allowance_test.go    the most events that a series of rate limiters may allow
package reconfigure
