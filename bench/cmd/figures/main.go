// Command figures generates the documentation's figures by running the packages they describe:
//
//	go -C bench run ./cmd/figures
//
// With -timed, it also generates the timing charts, which require an idle machine.
package main

import (
	"flag"
	"log"
	"maps"
	"os"
	"path/filepath"
)

// figures maps each file under docs to the function that draws it. TestFigures checks that the
// files are up to date.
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
	all["lru.svg"] = hitsFigure // not checked by TestFigures: Adaptive's hit ratio may improve in any release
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
