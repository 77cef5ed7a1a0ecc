// Package stack grows the stack of a new goroutine before it calls a client of a database.
//
// A goroutine begins with a stack of a few kilobytes, and the runtime doubles it whenever a call needs
// more. Each time it adjusts every frame. So in the depths of a database driver, growing to the usual
// size takes longer than all other work of a load, while it is cheap as long as the stack is empty.
package stack

// deepFrame makes the runtime choose a stack of 32 kB.
const deepFrame = 20 << 10

// Grow grows the stack of this goroutine in one step.
//
//go:noinline
func Grow() {
	if never {
		var frame [deepFrame]byte
		keep(frame[:])
	}
}

// never is false. Grow needs the frame only in its size, and so does not spend time to clear it.
var never bool

//go:noinline
func keep([]byte) {}
