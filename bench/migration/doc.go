// Package migration tests the tables "Coming from another library" of the manual. Each row of a table
// is a test that runs the peer and distkit side by side, and shows what the column "what differs" says.
// A row without a test fails, and so does a test without a row.
//
// The tables for GoVector, Cassandra and Riak have no tests, because this module cannot import them.
package migration
