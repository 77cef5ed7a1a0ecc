package node

import (
	"log"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// The log mentions the set-aside directory only if the node put something there.
func TestCatchUpLog(t *testing.T) {
	for _, restored := range []bool{false, true} {
		var logged strings.Builder
		previous := log.Writer()
		log.SetOutput(&logged)
		t.Cleanup(func() { log.SetOutput(previous) })
		var aside string
		synctest.Test(t, func(t *testing.T) {
			g, c := startGroup(t, withGrace(200*time.Millisecond))
			aside = filepath.Join(g.dir, victim, setAsideDir)
			keys := g.write(c, 20)
			backup := g.backUp(victim)
			g.delete(c, keys)
			g.awaitPurge(keys...)
			g.kill(victim)
			if restored {
				g.restore(victim, backup)
			} else {
				g.wipe(victim)
			}
			g.restart(victim)
			g.awaitCaughtUp()
			synctest.Wait()
		})
		assert.Contains(t, logged.String(), victim+" has caught up with the other nodes\n")
		if restored {
			assert.Regexp(t, `found [1-9]\d* outdated records`, logged.String())
			assert.Contains(t, logged.String(), aside)
		} else {
			assert.NotContains(t, logged.String(), "outdated")
		}
	}
}
