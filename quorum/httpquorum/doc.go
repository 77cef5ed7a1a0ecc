// Package httpquorum sends the calls of package quorum over HTTP. It has a [Handler] for each
// replica, and a [Client] for coordinators.
//
//	// on every node
//	handler, err := httpquorum.NewHandler("node-1", store, hints)
//	http.Handle("/replica", handler)
//	go httpquorum.HandOff(ctx, client, hints, time.Second)
//
//	// on a coordinator
//	client, err := httpquorum.NewClient(func(node string) string { return "http://" + addrs[node] + "/replica" })
//	_, err = quorum.Write(ctx, c, prefs, client.Write(key, value))
//	res, err := quorum.Read(ctx, c, prefs, client.Read(key, newer))
//
// Most callers need [NewHandler], [NewClient], [Client.Read], [Client.Write] and [HandOff]. Values
// are bytes, and the [Store] defines which of two is newer. All types are safe for concurrent use,
// and a Store must be too.
//
// Each call carries its deadline to the replica, or else the timeout of [WithTimeout]. Each answer
// carries a proof of who gave it, so that the answer of a proxy or of another node counts as a
// failure ([ErrForeignAnswer]). The statuses are:
//
//	status  from the Handler                     at the coordinator
//	200     a value                              the value
//	204     no value, or a stored one            nil, or quorum.ErrNoHint for a GET from a fallback
//	400     quorum.Permanent(err)                a permanent error, which ends the operation
//	413     a value above WithMaxValue           the same
//	421     a request that fails its check       a *StatusError
//	504     the time has expired                 context.DeadlineExceeded
//	507     hints.ErrFull                        hints.ErrFull
//	500     any other error, or a panic          a *StatusError
//
// The key is part of the URL, where a byte takes up to three characters. With its defaults, nginx
// refuses a binary key of 2,800 bytes with the status 414, so hash longer keys.
//
// Everybody who can reach a Handler can read and write every key. Keep it on a private network, or
// add authentication in front of it and in the Transport of [WithHTTPClient]. Proofs detect
// accidents, not forgery. The protocol is described in
// https://github.com/distkit/distkit/blob/main/docs/formats.md.
package httpquorum
