package codec_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/internal/codec"
	"github.com/stretchr/testify/require"
)

func TestSettingChecks(t *testing.T) {
	h := codec.Header{Kind: codec.CMSWindow, Params: []uint64{0}}
	require.NoError(t, codec.CheckSize(h, "width", 5, 5))
	require.NoError(t, codec.CheckSize(h, "width", 6, 5))
	require.ErrorContains(t, codec.CheckSize(h, "width", 4, 5), "cms: incompatible: stored width is 4, but the receiver was created with 5")

	require.NoError(t, codec.CheckDuration(h, "window", time.Hour, time.Hour))
	require.ErrorIs(t, codec.CheckDuration(h, "window", time.Hour, time.Minute), codec.ErrIncompatible)
	require.ErrorIs(t, codec.CheckDuration(h, "window", time.Minute, time.Hour), codec.ErrIncompatible)
}
