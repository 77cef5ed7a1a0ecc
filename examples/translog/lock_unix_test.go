//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSecondServerIsRejected(t *testing.T) {
	dir := t.TempDir()
	_, _, stop := startLog(t, dir)
	defer stop()
	err := serve(t.Context(), dir, "example.com/log", "127.0.0.1:0", nil)
	require.ErrorContains(t, err, "another process has the log open")
}
