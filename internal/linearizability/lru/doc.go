// Package lru checks that each key of a Concurrent or a Backed behaves like one register, and that
// a read without a lock never returns a torn value.
package lru
