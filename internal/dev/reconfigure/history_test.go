package reconfigure

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

const (
	deploysPerHistory = 4
	maxEditsPerDeploy = 3
)

// A history is a series of deploys.
type history []config

// drawNext returns a random config to deploy after h.
func (h history) drawNext(rng *rand.Rand, settings []setting) config {
	switch n := len(h); {
	case n == 0:
		return drawConfig(rng, settings)
	case n > 1 && rng.IntN(3) == 0:
		return h[n-2] // a rollback
	default:
		return drawEdit(rng, settings, h[n-1])
	}
}

// drawConfig returns a random config that leaves most settings at their defaults.
func drawConfig(rng *rand.Rand, settings []setting) config {
	c := config{}
	for _, s := range settings {
		c[s.name] = s.values[0]
		if rng.IntN(2) == 0 {
			c[s.name] = pick(rng, s.values...)
		}
	}
	return c
}

// drawEdit returns a copy of old with new values for a few settings.
func drawEdit(rng *rand.Rand, settings []setting, old config) config {
	c := maps.Clone(old)
	for range 1 + rng.IntN(maxEditsPerDeploy) {
		s := pick(rng, settings...)
		for len(s.values) > 1 && c[s.name] == old[s.name] {
			c[s.name] = pick(rng, s.values...)
		}
	}
	return c
}

// simplifications returns each variant of h that omits one deploy, or leaves one more setting at its
// default throughout.
func (h history) simplifications(settings []setting) (simpler []history) {
	for i := range h {
		simpler = append(simpler, slices.Delete(slices.Clone(h), i, i+1))
	}
	for _, s := range settings {
		if slices.ContainsFunc(h, func(c config) bool { return c[s.name] != s.values[0] }) {
			simpler = append(simpler, h.withDefault(s))
		}
	}
	return simpler
}

func (h history) withDefault(s setting) (reset history) {
	for _, c := range h {
		c = maps.Clone(c)
		c[s.name] = s.values[0]
		reset = append(reset, c)
	}
	return reset
}

// distinct returns the different values that a setting has in h.
func (h history) distinct(name string) (values []any) {
	for _, c := range h {
		if v := c.value(name); !slices.Contains(values, v) {
			values = append(values, v)
		}
	}
	return values
}

// longest returns the largest duration that a setting has in h.
func (h history) longest(name string) (d time.Duration) {
	for _, c := range h {
		d = max(d, c.duration(name))
	}
	return d
}

// format returns one line per deploy.
func (h history) format(settings []setting) string {
	var b strings.Builder
	for i, c := range h {
		fmt.Fprintf(&b, "deploy %d:", i)
		for _, s := range settings {
			if c.has(s.name) {
				fmt.Fprintf(&b, " %s(%v)", s.name, c[s.name])
			}
		}
		b.WriteString("\n")
	}
	return b.String()
}
