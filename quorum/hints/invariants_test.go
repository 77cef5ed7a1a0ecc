//go:build invariants

package hints

import (
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

func TestMemoryInvariantsDetectCorruption(t *testing.T) {
	for want, corrupt := range map[string]func(m *Memory, q *queue){
		"but the counts are":        func(m *Memory, _ *queue) { m.stats.Bytes++ },
		"but 3 are counted":         func(_ *Memory, q *queue) { q.done[2] = true },
		"hint 2 of \"a\" follows 3": func(_ *Memory, q *queue) { q.hints[1], q.hints[2] = q.hints[2], q.hints[1] },
		"2 marks and 3 hints":       func(_ *Memory, q *queue) { q.done = q.done[1:] },
	} {
		t.Run(want, func(t *testing.T) {
			m := NewMemory(1 << 20)
			for range 3 {
				require.NoError(t, m.Put(Hint{Owner: "a"}))
			}
			corrupt(m, m.queues["a"])
			testkit.BreaksInvariant(t, want, func() { _ = m.Put(Hint{Owner: "b"}) })
		})
	}
}

func TestLogInvariantsDetectCorruption(t *testing.T) {
	for want, corrupt := range map[string]func(l *Log, s *segment){
		"but the counts are":               func(l *Log, _ *segment) { l.stats.Bytes++ },
		"but 3 in ":                        func(_ *Log, s *segment) { s.entries[2].done = true },
		`hint 3 of "a" is at byte`:         func(_ *Log, s *segment) { s.entries[2].offset++ },
		"segment 0 of 2 of \"a\" is still": func(l *Log, s *segment) { l.owners["a"] = append(l.owners["a"], s) },
	} {
		t.Run(want, func(t *testing.T) {
			l, err := Open(t.TempDir(), WithSync(-1))
			require.NoError(t, err)
			for range 3 {
				require.NoError(t, l.Put(Hint{Owner: "a"}))
			}
			corrupt(l, l.owners["a"][0])
			testkit.BreaksInvariant(t, want, func() { _ = l.Put(Hint{Owner: "b"}) })
			_ = l.Close()
		})
	}
}

// The check that runs after each Put must detect a record that does not read back as written.
func TestLogInvariantsVerifyPut(t *testing.T) {
	l, err := Open(t.TempDir(), WithSync(-1))
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.Put(Hint{Owner: "a"}))
	s := l.owners["a"][0]
	_, err = s.file.WriteAt([]byte{0xFF}, s.size-1)
	require.NoError(t, err)
	require.ErrorContains(t, l.checkPut("a", s), `hint 1 of "a" does not read back intact`)
}

// The invariants must hold after Open skips a corrupt record in the middle of a segment.
func TestLogInvariantsWithCorruptRecord(t *testing.T) {
	dir := t.TempDir()
	l, err := Open(dir, WithSync(-1))
	require.NoError(t, err)
	for range 3 {
		require.NoError(t, l.Put(Hint{Owner: "a"}))
	}
	s := l.owners["a"][0]
	_, err = s.file.WriteAt([]byte{0xFF}, s.entries[2].offset-1)
	require.NoError(t, err)
	require.NoError(t, l.Close())

	l, err = Open(dir, WithSync(-1))
	require.NoError(t, err)
	defer l.Close()
	require.Equal(t, 2, l.Stats().Hints)
	require.NoError(t, l.checkInvariants())
}
