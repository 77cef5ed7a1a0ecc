package gossip_test

import (
	"fmt"
	"testing"

	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

func TestStrings(t *testing.T) {
	require.Equal(t, "[unknown member left Status(9)]", fmt.Sprint([]gossip.Status{0, gossip.Member, gossip.Left, 9}))
	require.Equal(t, "[unheard alive suspect down Liveness(9)]", fmt.Sprint([]gossip.Liveness{0, gossip.Alive, gossip.Suspect, gossip.Down, 9}))
}
