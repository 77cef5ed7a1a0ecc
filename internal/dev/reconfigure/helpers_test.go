package reconfigure

import (
	"context"
	"math/rand/v2"
)

var ctx = context.Background()

func pick[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

// must panics if err is not nil. A rollout reports the panic as its failure.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
