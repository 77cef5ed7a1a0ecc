package codec_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/internal/codec"
	"github.com/stretchr/testify/require"
)

func TestSettingChecks(t *testing.T) {
	require.NoError(t, codec.CheckSize(codec.CMSSketch, "width", 5, 5))
	require.NoError(t, codec.CheckSize(codec.CMSSketch, "width", 6, 5))
	require.ErrorContains(t, codec.CheckSize(codec.CMSSketch, "width", 4, 5), "cms: incompatible: stored width is 4, but the receiver was created with 5")

	require.NoError(t, codec.CheckDuration(codec.CMSWindow, "window", time.Hour, time.Hour))
	require.ErrorIs(t, codec.CheckDuration(codec.CMSWindow, "window", time.Hour, time.Minute), codec.ErrIncompatible)
	require.ErrorIs(t, codec.CheckDuration(codec.CMSWindow, "window", time.Minute, time.Hour), codec.ErrIncompatible)
}
