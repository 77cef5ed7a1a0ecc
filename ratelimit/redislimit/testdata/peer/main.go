// Command peer acts as one of several servers that share a limit. Package internal/compat/upgrade
// builds it against the current code and against each release.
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

// limit allows 100 events, and is too slow to refill during a test.
var limit = ratelimit.Limit{Events: 100, Period: 1000 * time.Hour}

var longTimeout = redislimit.WithTimeout(time.Minute)

var kinds = map[string]func(c redis.Scripter) (ratelimit.Decider, error){
	"bucket": func(c redis.Scripter) (ratelimit.Decider, error) { return redislimit.New(c, limit, longTimeout) },
	"fraction": func(c redis.Scripter) (ratelimit.Decider, error) { // the event interval is not a whole number of microseconds
		return redislimit.New(c, ratelimit.Limit{Events: 97, Period: limit.Period, Burst: limit.Events}, longTimeout)
	},
	"several": func(c redis.Scripter) (ratelimit.Decider, error) {
		return redislimit.NewMulti(c, []ratelimit.Limit{ratelimit.PerSecond(1000), limit}, longTimeout)
	},
}

// changes holds additional kinds for tests that switch a key between limits. "peer list" omits
// them.
var changes = map[string]func(c redis.Scripter) (ratelimit.Decider, error){}

var actions = map[string]func(d ratelimit.Decider, key string, n int64) error{"request": request}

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
