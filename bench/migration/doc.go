// Package migration tests the manual's tables for migrating from other libraries. Each table row
// has a test that runs the other library and distkit side by side, and demonstrates the behavior in
// the "what differs" column. A row without a test is a failure, as is a test without a row.
//
// Test a new table here if the other library is on the Go module proxy. The GoVector, Cassandra and Riak
// tables are untested, because this module cannot import those projects.
package migration
