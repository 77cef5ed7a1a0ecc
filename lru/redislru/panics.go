package redislru

import (
	"fmt"

	"github.com/distkit/distkit/internal/errlog"
)

// logPanic recovers from a panic in callback and logs it. noun and name identify the cache. Defer it before calling
// user code that can run in the background, where one invalidation or Redis error would otherwise crash every process.
func logPanic(noun, name, callback string) {
	if p := recover(); p != nil {
		errlog.Print(fmt.Sprintf("redislru: %s %q", noun, name), "a callback panicked", errlog.Recovered(fmt.Sprint(callback, ": ", p)))
	}
}
