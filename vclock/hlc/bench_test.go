package hlc_test

import (
	"testing"

	"github.com/distkit/distkit/vclock/hlc"
	"github.com/stretchr/testify/require"
)

func BenchmarkNow(b *testing.B) {
	clock, err := hlc.New()
	require.NoError(b, err)
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			clock.Now()
		}
	})
}
