// Package stores has a generic function that calls both WithSecret functions.
package stores

import (
	"github.com/distkit/distkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/ring"
)

// Store holds the placement and the index for values of type V.
type Store[V any] struct {
	Ring *ring.Ring
	Tree *merkle.Tree
}

// New returns a store whose tree and ring share a secret.
func New[V any](nodes []ring.Node, secret distkit.SecretKey) (s Store[V], err error) {
	s.Tree, err = merkle.NewTree(merkle.WithSecret(secret))
	if err != nil {
		return s, err
	}
	s.Ring, err = ring.New(nodes, ring.WithSecret(secret))
	return s, err
}
