package lsm

import "embed"

// Source has the files from which the page of examples/dynamo shows functions.
//
//go:embed segment.go
var Source embed.FS
