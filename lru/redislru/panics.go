package redislru

import (
	"fmt"
	"os"
	"runtime/debug"
)

// printPanic recovers from a panic and prints it. Defer it before calling user code that can run in
// the background, where one invalidation or Redis error would otherwise crash every process.
func printPanic(name string) {
	if p := recover(); p != nil {
		fmt.Fprintf(os.Stderr, "redislru: %s panicked: %v\n\n%s", name, p, debug.Stack())
	}
}
