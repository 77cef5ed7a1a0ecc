// Package servertest runs real servers for this module's tests.
package servertest
