package node

import "embed"

// Source has the files from which the page of examples/dynamo shows functions.
//
//go:embed coordinator.go gossip.go hints.go limits.go members.go repair.go rows.go usage.go
var Source embed.FS
