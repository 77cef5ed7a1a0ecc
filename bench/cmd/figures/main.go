// Command figures draws the figures in the documentation. It uses the packages themselves,
// so that the figures match the code:
//
//	GOWORK=off go -C bench run ./cmd/figures
//
// With -timed it also draws those that show times, which needs a quiet machine.
package main

import (
	"flag"
	"log"
	"maps"
	"os"
	"path/filepath"
)

// figures has the function that draws each file below docs. A test compares the results
// with the files.
var figures = map[string]func() (string, error){
	"bloom.svg":          bloomFigure,
	"hll.svg":            hllFigure,
	"merkle.svg":         merkleFigure,
	"quorum/layouts.svg": layoutsFigure,
	"quorum/stale.svg":   staleFigure,
	"ring.svg":           ringFigure,
	"ring/movement.svg":  movementFigure,
	"ring/shares.svg":    sharesFigure,
}

func main() {
	timed := flag.Bool("timed", false, "also draw the figures that show times on this machine")
	flag.Parse()
	all := maps.Clone(figures)
	all["lru.svg"] = hitsFigure // not compared: the hit ratio of Adaptive may improve in any release
	if *timed {
		all["ring/lookup.svg"] = lookupFigure
	}
	for name, draw := range all {
		svg, err := draw()
		if err == nil {
			err = os.WriteFile(filepath.Join("../docs", name), []byte(svg), 0o644)
		}
		if err != nil {
			log.Fatal(err)
		}
	}
}
