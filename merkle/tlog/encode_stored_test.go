package tlog_test

import (
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/require"
)

func storedTypes() []testkit.Stored {
	l, d := newLogAndReference(9)
	return []testkit.Stored{
		{Name: "log", Value: l},
		{Name: "empty log", Value: tlog.NewLog()},
		{Name: "frontier", Value: frontier(d, 3, 9)},
		{Name: "empty frontier", Value: tlog.NewFrontierAt(1 << 63)},
	}
}

func TestStored(t *testing.T) { testkit.TestStored(t, storedTypes()...) }

func FuzzStored(f *testing.F) { testkit.FuzzStored(f, storedTypes()...) }

func TestAppendingAllocatesOnce(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	l, d := newLogAndReference(600)
	for name, v := range map[string]interface{ AppendBinary([]byte) ([]byte, error) }{"log": l, "frontier": frontier(d, 3, 600)} {
		require.LessOrEqual(t, testing.AllocsPerRun(10, func() { _, _ = v.AppendBinary(nil) }), 1.0, name)
	}
}
