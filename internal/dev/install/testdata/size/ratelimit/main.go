package main

import (
	"fmt"

	"github.com/distkit/distkit/ratelimit"
)

func main() {
	// Allow each account a burst of five logins, then one per minute.
	logins, err := ratelimit.NewKeyed(ratelimit.PerMinute(1).WithBurst(5))
	if err != nil {
		panic(err)
	}
	for range 5 {
		logins.AllowString("alice")
	}
	fmt.Println("alice", logins.AllowString("alice"))
	fmt.Println("bob", logins.AllowString("bob"))
}
