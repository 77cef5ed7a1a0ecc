//go:build unix

package postgres

import "testing"

// These helpers are for the tests of the enrollment example, which is in an external package.

var Eventually = eventually

// NewDatabase runs statements in a new schema, and returns a connection string for it.
func NewDatabase(t *testing.T, statements string) (dsn string) {
	db := sharedServer(t).newDatabase(t)
	db.exec(statements)
	return db.dsn
}

func CrashServer(t *testing.T)                { sharedServer(t).crash() }
func RestartServer(t *testing.T)              { sharedServer(t) }
func StartRedis(t *testing.T) (socket string) { return sharedServer(t).startRedis(t) }
