package itc_test

import (
	"fmt"

	"github.com/distkit/distkit/vclock/itc"
)

// Fork a worker, record an event, and join it again. The stamp shrinks back to its original size.
func ExampleStamp() {
	boss := itc.Seed()
	boss, worker := boss.Fork()
	fmt.Println(boss, worker)

	worker = worker.Event()
	boss = boss.Event()
	fmt.Println(worker.Compare(boss))

	boss, err := boss.Join(worker) // worker must not be used after this
	fmt.Println(boss, err)
	fmt.Println(boss.Event())
	// Output:
	// ((1, 0), 0) ((0, 1), 0)
	// concurrent
	// (1, 1) <nil>
	// (1, 2)
}

// A message carries the sender's history without transferring its share of the ID interval.
func ExampleStamp_Peek() {
	a, b := itc.Seed().Fork()
	a = a.Event()
	message := a.Peek()

	b, _ = b.Join(message)
	b = b.Event()
	fmt.Println(message, b, b.Compare(a))

	_, err := b.Join(b) // the stamp itself, not its Peek
	fmt.Println(err)
	// Output:
	// (0, (0, 1, 0)) ((0, 1), 1) after
	// itc: stamps own the same part of the id: (0, 1) and (0, 1)
}
