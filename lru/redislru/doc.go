// Package redislru is a read-through cache that stays coherent across the processes of a
// service. Each process keeps values in an [lru.Backed]. Writes go to the database, and
// their invalidations go through a Redis stream to all processes.
//
//	users, err := redislru.New(client, "users", 100_000, store)
//	if err != nil {
//		return err
//	}
//	defer users.Close(ctx)
//	user, err := users.Get(ctx, 42) // from memory, or else from the store
//	err = users.Set(ctx, 42, user)  // to the store, and all processes drop their copy
//
// A hit needs no round trip. A process that cannot prove that it has received all
// invalidations serves no value that it loaded more than [WithMaxStaleness] ago, so reads and
// writes continue while Redis is down. [WithSecondLevel] also keeps values in Redis, under
// leases, so that a missing key is loaded once for all processes.
//
// Most callers need [New], [Cache.Get], [Cache.Set], [Cache.Delete] and [Cache.Close]. Programs
// that change the database without a Cache call [Invalidate].
//
// The package works with one server, Sentinel, Cluster and a cluster behind one address, on Redis 6.2
// or later and on Valkey.
// https://github.com/distkit/distkit/blob/main/docs/lru/redis.md has a checklist for production,
// https://github.com/distkit/distkit/blob/main/docs/lru/failures.md the table of failures,
// and https://github.com/distkit/distkit/blob/main/docs/formats.md the keys and messages.
package redislru
