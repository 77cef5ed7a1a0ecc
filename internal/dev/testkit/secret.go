package testkit

import (
	"github.com/distkit/distkit"
	"github.com/distkit/distkit/internal/secretkey"
)

// Secret returns the secret with the given bytes, which may all be zero.
func Secret(key [16]byte) distkit.SecretKey { return distkit.SecretKey(secretkey.New(key)) }
