package gossip_test

import (
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
)

func storedTypes(t testing.TB) []testkit.Stored {
	return []testkit.Stored{
		{Name: "alone", Value: newTable(t, "a")}, {Name: "members", Value: sample(t)}, {Name: "contacts", Value: sampleWithContacts(t)},
	}
}

func TestStored(t *testing.T) { testkit.TestStored(t, storedTypes(t)...) }

func FuzzStored(f *testing.F) {
	// Unlike a zero Table, this receiver rejects the other seeds with ErrIncompatible.
	named := testkit.Stored{Value: newTable(f, "b"), Receiver: func() any {
		tab, err := gossip.New("b")
		if err != nil {
			panic(err) // f cannot be used during fuzzing
		}
		return tab
	}}
	testkit.FuzzStored(f, append(storedTypes(f), named)...)
}
