package redislru

import (
	"fmt"

	"github.com/distkit/distkit/internal/errlog"
	"github.com/distkit/distkit/lru/redislru/internal/structkey"
)

// A deploy that changes a struct key's fields changes every key's text, so old and new processes cannot apply
// each other's invalidations, or delete each other's L2 values. A log entry's version is therefore its key's
// shape, and a write in another shape starts a new epoch; see "Key shapes" in DESIGN.md.

// textVersion is the version of the log entries for all other keys.
const textVersion = "1"

// setKeyType prepares a new server for keys of type K, which must have passed checkKeyType.
func (s *server) setKeyType[K comparable](c *config) {
	if key := new(K); structkey.Is(key) {
		s.version, _ = structkey.Shape(key)
		s.textEpochKey = s.epochKey
		s.epochKey += ":struct"
	}
	s.reportVersion = func(other string) {
		c.report(otherShape, errlog.Text(fmt.Sprintf("redislru: another process has used this name with %s, and this one has %s; while both run, every write empties the cache",
			describeVersion(other), describeVersion(s.version))))
	}
}

func describeVersion(version string) string {
	if version == textVersion {
		return "string, integer or MarshalText keys"
	}
	return fmt.Sprintf("keys of shape %.200q", version)
}
