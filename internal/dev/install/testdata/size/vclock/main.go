package main

import (
	"fmt"

	"github.com/distkit/distkit/vclock"
)

func main() {
	var a, b vclock.Clock
	a = a.Tick("a")
	b = b.Tick("b")
	fmt.Println(a, b, a.Compare(b))

	b = b.Merge(a).Tick("b")
	fmt.Println(a, b, a.Compare(b))
}
