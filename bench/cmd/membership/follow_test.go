package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/require"
	"upstream.invalid/memberlist"
)

// follow keeps a ring in sync with memberlist. docs/gossip.md links to it for comparison.
func follow(ctx context.Context, config *memberlist.Config, live *ring.Live, seeds []string) error {
	events := make(chan memberlist.NodeEvent, 1024) // memberlist blocks if this is full
	config.Events = &memberlist.ChannelEventDelegate{Ch: events}
	list, err := memberlist.Create(config)
	if err != nil {
		return err
	}
	for _, err = list.Join(seeds); err == nil; {
		select {
		case e := <-events:
			switch e.Event {
			case memberlist.NodeJoin:
				err = live.Add(ring.Node{ID: e.Node.Name})
			case memberlist.NodeLeave:
				err = live.Remove(e.Node.Name)
			}
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return errors.Join(err, list.Shutdown())
}

func TestFollow(t *testing.T) {
	seed, err := memberlist.Create(loopbackConfig("a"))
	require.NoError(t, err)
	defer seed.Shutdown()
	var live ring.Live
	go follow(t.Context(), loopbackConfig("b"), &live, []string{seed.LocalNode().Address()})
	require.Eventually(t, func() bool { return live.Load().Len() == 2 }, time.Minute, 10*time.Millisecond)
}
