// Package recovered lets httpquorum.HandOff, which ignores a replay's other errors, recognize and log
// a panic that package hints has recovered from.
package recovered

import "fmt"

// Panic is the error for a panic in a dead-letter function.
type Panic struct {
	Value any
	Stack string
}

func (p *Panic) Error() string {
	return fmt.Sprintf("hints: dead-letter function panicked: %v\n%s", p.Value, p.Stack)
}
