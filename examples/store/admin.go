package main

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/distkit/distkit/quorum/httpquorum"
)

// commandTimeout must cover a refill, so raise it for a large store.
const commandTimeout = 10 * time.Minute

// command returns a handler that responds with "done" or with f's error. It cancels f if the node shuts down.
func command(running context.Context, f func(*http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), commandTimeout)
		defer cancel()
		stop := context.AfterFunc(running, cancel)
		defer stop()
		if err := f(r.WithContext(ctx)); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprintln(w, "done")
	}
}

func (n *node) awaitRepair(r *http.Request) error {
	return httpquorum.AwaitRepair(r.Context(), n.client, &n.ring, "")
}

// retire removes a member that the operator has stopped.
func (n *node) retire(r *http.Request) error {
	member := r.PathValue("member")
	if err := httpquorum.AwaitRepair(r.Context(), n.client, &n.ring, member); err != nil {
		return err
	}
	if err := n.members.Remove(member); err != nil {
		return err
	}
	return n.awaitRepair(r)
}
