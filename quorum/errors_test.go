package quorum_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

func TestNodeError(t *testing.T) {
	err := quorum.NodeError{Node: "a", Err: context.DeadlineExceeded}
	require.EqualError(t, err, "a: context deadline exceeded")
	require.ErrorIs(t, err, context.DeadlineExceeded)
}

// The coordinator classifies the error of every failed call, so that must not allocate.
func TestIsPermanentDoesNotAllocate(t *testing.T) {
	transient := fmt.Errorf("get: %w", errBoom)
	permanent := errors.Join(transient, fmt.Errorf("put: %w", quorum.Permanent(errBoom)))
	require.Zero(t, testing.AllocsPerRun(100, func() {
		if quorum.IsPermanent(nil) || quorum.IsPermanent(transient) || !quorum.IsPermanent(permanent) {
			t.Fatal("IsPermanent misclassified an error")
		}
	}))
}
