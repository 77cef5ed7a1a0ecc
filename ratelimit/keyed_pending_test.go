package ratelimit_test

import (
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Reset and Cancel affect only their own key, and Cancel has no effect after that key is reset.
func TestKeyedResetAndCancel(t *testing.T) {
	k := must(ratelimit.NewKeyed(ratelimit.PerHour(10)))
	a, b := k.KeyString("a"), k.KeyString("b")
	a.AllowAt(t0, 10)
	b.AllowAt(t0, 7)
	r := a.ReserveAt(t0, 10)
	a.Reset()
	require.True(t, a.AllowAt(t0, 10))
	r.CancelAt(t0)
	assert.Zero(t, a.PeekAt(t0).Remaining)
	assert.EqualValues(t, 3, b.PeekAt(t0).Remaining)
	lost := b.ReserveAt(t0, 4)
	require.True(t, lost.OK())
	lost.CancelAt(t0)
	assert.EqualValues(t, 3, b.PeekAt(t0).Remaining)

	r = k.KeyString("c").ReserveAt(t0, 5)
	a.Reset()
	k.Compact()
	r.CancelAt(t0)
	assert.EqualValues(t, 10, k.KeyString("c").PeekAt(t0).Remaining, "resetting another key must not affect Cancel")
	checkInvariants(t, k)
}
