// Command peer acts as one of several servers that share a limit. Package internal/dev/compat/upgrade
// runs it together with the latest release's copy.
//
//	peer ADDRESS KIND KEY ACTION N
//
// ACTION is request, charge, refund or refund-oldest. "peer list" prints the available kinds.
package main

import (
	"context"
	"fmt"
	"log"
	"maps"
	"os"
	"strconv"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
)

var actions = map[string]func(d ratelimit.Decider, key string, n int64) error{
	"request": request,
	"charge": func(d ratelimit.Decider, key string, n int64) error {
		return d.(ratelimit.Charger).Charge(context.Background(), key, n)
	},
	"refund": func(d ratelimit.Decider, key string, n int64) error {
		return d.(ratelimit.Refunder).Refund(context.Background(), key, n)
	},
	"refund-oldest": func(d ratelimit.Decider, key string, n int64) error {
		return d.(*redislimit.Rolling).RefundCharge(context.Background(), key, n, time.Now().Add(-time.Hour))
	},
}

func main() {
	if os.Args[1] == "list" {
		for kind := range kinds {
			fmt.Println(kind)
		}
		return
	}
	maps.Copy(kinds, changes)
	limiter, err := kinds[os.Args[2]](redis.NewClient(&redis.Options{Addr: os.Args[1]}))
	if err != nil {
		log.Fatal(err)
	}
	n, err := strconv.ParseInt(os.Args[5], 10, 64)
	if err != nil {
		log.Fatal(err)
	}
	if err := actions[os.Args[4]](limiter, os.Args[3], n); err != nil {
		log.Fatal(err)
	}
}

// request makes n requests for one event and prints how many were allowed.
func request(d ratelimit.Decider, key string, n int64) error {
	allowed := 0
	for range n {
		r, err := d.Decide(context.Background(), key, 1)
		if err != nil {
			return err
		}
		if r.Allowed {
			allowed++
		}
	}
	fmt.Println(allowed)
	return nil
}
