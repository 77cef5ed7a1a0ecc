package ring_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
)

func TestLargeInputs(t *testing.T)      { testkit.TestLargeInputs(t, largeInputs) }
func BenchmarkLargeInputs(b *testing.B) { testkit.BenchmarkLargeInputs(b, largeInputs) }

var largeInputs = []testkit.LargeInput{
	largeTable("table without zones", func(int) string { return "" }),
	largeTable("table with one large zone", func(node int) string { return fmt.Sprint(min(node, 1)) }),
	largeTable("table with many zones", func(node int) string { return fmt.Sprint(node / 2) }),
}

// largeTable decodes a valid table with n nodes, two replicas, and at least 4n partitions.
func largeTable(name string, zoneOf func(node int) string) testkit.LargeInput {
	return testkit.LargeInput{Name: name, N: 3000, Prepare: func(t testing.TB, n int) (int, func() error) {
		var nodes []byte
		for i := range n {
			nodes = append(nodes, encodeNode(fmt.Sprintf("%05d", i), zoneOf(i), 1)...)
		}
		partitions := 1
		for partitions < 4*n {
			partitions *= 2
		}
		cells := bytes.Repeat(encodeCells(0, uint16(n-1)), partitions)
		encoded := craftTable(0, []uint64{uint64(partitions), 2, 1, 0, uint64(n)}, nodes, cells)
		return len(encoded), func() error {
			err := new(ring.Table).UnmarshalBinary(encoded)
			assert.NoError(t, err)
			return err
		}
	}}
}
