//go:build unix

package postgres

import (
	"strings"
	"testing"
)

// These helpers are for the tests of the examples, which are in an external package.

var Eventually = eventually

// NewDatabase runs statements in a new schema, and returns a connection string for it.
func NewDatabase(t *testing.T, statements string) (dsn string) {
	db := sharedServer(t).newDatabase(t)
	db.exec(statements)
	return db.dsn
}

// StartStandby copies the server, and returns dsn's equivalent on the copy, which receives no later
// writes. failOver crashes the server and promotes the copy.
func StartStandby(t *testing.T, dsn string) (standbyDSN string, failOver func()) {
	primary := sharedServer(t)
	standby := primary.startStandby(t)
	return strings.Replace(dsn, primary.Dir, standby.Dir, 1), func() {
		primary.Crash()
		standby.promote(t)
	}
}

func CrashServer(t *testing.T)   { sharedServer(t).Crash() }
func RestartServer(t *testing.T) { sharedServer(t) }
