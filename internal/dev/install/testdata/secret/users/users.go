// Package users imports ring but not merkle, so its copy of stores.New can inline only ring.WithSecret.
package users

import (
	"github.com/distkit/distkit"
	"github.com/distkit/distkit/internal/dev/install/testdata/secret/stores"
	"github.com/distkit/distkit/ring"
)

// NewStore is never called.
func NewStore(secret distkit.SecretKey) (stores.Store[int], error) {
	return stores.New[int]([]ring.Node{{ID: "a"}}, secret)
}
