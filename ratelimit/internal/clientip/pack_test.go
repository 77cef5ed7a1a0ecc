package clientip

import (
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
)

// A packed key must stay unchanged while other goroutines fill its chunk.
func TestPack(t *testing.T) {
	var group sync.WaitGroup
	for g := range 4 {
		group.Go(func() {
			var buffer []byte
			var got, want []string
			for i := range 2000 {
				buffer = strconv.AppendInt(buffer[:0], int64(g*2000+i), 10)
				got, want = append(got, Pack(buffer)), append(want, string(buffer))
			}
			assert.Equal(t, want, got)
		})
	}
	group.Wait()
}
