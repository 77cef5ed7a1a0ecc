package main

import (
	"context"
	"net/http"
	"slices"
)

// play sends the traffic and causes the outages.
func (d *demo) play(ctx context.Context) error {
	read := func(apiKey, product string, n int) {
		d.say("  %-7s reads %s %d times: %s", apiKey, product, n, d.fleet.read(ctx, apiKey, product, n))
	}
	write := func(price string) error {
		d.say("  bob     sets tea to %s on instance a: %s", price, d.fleet[0].request(ctx, "bob", http.MethodPut, "/prices/tea", price))
		err := await(ctx, "the new price", func() bool { return d.fleet.read(ctx, "bob", "tea", 3) == "3 x "+price })
		read("bob", "tea", 60)
		return err
	}
	byFallback := func() float64 { return d.fleet.metric(ctx, "ratelimit_decisions_total", `by="fallback"`) }

	d.say("\nThe free plan has 30 requests a day, for all instances and both protocols together. Only bob pays.")
	read("ann", "tea", 60)
	read("bob", "tea", 60)
	d.say("  the database was read %d times", d.db.reads.Load())
	if err := write("$5"); err != nil {
		return err
	}

	d.say("\nA customer may have two tickers open, and the free plan has 50 lines a month, counted afterwards.")
	d.say("  bob     opens a ticker on each instance: %s", d.fleet.openTickers(ctx, "bob"))
	for _, i := range d.fleet {
		d.say("  sue     asks for 30 lines: %s", i.readTicker(ctx, "sue", 30))
	}

	d.say("\nAn address may send 10 wrong keys to each instance. Customers at that address are not affected.")
	read("mallory", "tea", 60)
	read("bob", "tea", 6)

	d.say("\nRedis is down. Each instance enforces a third of each limit, and trusts its cache for two seconds.")
	d.stopRedis()
	read("ann", "tea", 60)
	// Whether the fallback has refused ann depends on how long the instances remember her last refusal.
	refusals := func() float64 {
		return d.fleet.metric(ctx, "ratelimit_decisions_total", `by="fallback",outcome="refused"`)
	}
	beforeEve := refusals()
	read("eve", "tea", 60)
	if err := write("$6"); err != nil {
		return err
	}
	d.say("  /metrics shows %.0f refusals of eve by the fallback and %.0f unsent invalidation",
		refusals()-beforeEve, d.fleet.metric(ctx, "cache_unsent_invalidations", ""))

	d.say("\nRedis is back, without its data.")
	stop, err := startRedis(ctx, d.program, d.redis)
	if err != nil {
		return err
	}
	d.stopRedis = stop
	if err := await(ctx, "Redis to decide", func() bool {
		before := byFallback()
		d.fleet.read(ctx, "bob", "tea", 3)
		return byFallback() == before && d.fleet.metric(ctx, "cache_unsent_invalidations", "") == 0
	}); err != nil {
		return err
	}
	d.say("  joe     reads tea 60 times on instance a: %s", d.fleet[:1].read(ctx, "joe", "tea", 60))

	d.say("\nThe database is down. Failed requests are refunded.")
	d.db.down.Store(true)
	read("kim", "coffee", 60)
	d.db.down.Store(false)
	read("kim", "tea", 60)
	d.say("  /metrics shows %.0f failed loads", d.fleet.metric(ctx, "cache_load_errors_total", ""))

	customers := func(i instance) float64 { return i.metric(ctx, "distinct_customers", "") }
	err = await(ctx, "the instances to agree", func() bool {
		return !slices.ContainsFunc(d.fleet, func(i instance) bool { return customers(i) != customers(d.fleet[0]) })
	})
	d.say("\nEvery instance counts %.0f distinct customers, although only one has seen joe.", customers(d.fleet[2]))
	return err
}
