package redislru

import (
	"fmt"
	"reflect"

	"github.com/distkit/distkit/internal/errlog"
	"github.com/distkit/distkit/lru/redislru/internal/structkey"
)

// A deploy that changes a struct key's fields changes every key's text, so old and new processes cannot apply
// each other's invalidations, or delete each other's L2 values. A log entry's version is therefore its key's
// shape, and a write in another shape starts a new epoch; see "Key shapes" in DESIGN.md.

// textVersion is the version of the log entries for all other keys.
const textVersion = "1"

// setKeyType prepares a new server for keys of type t.
func (s *server) setKeyType(t reflect.Type, c *config) {
	if layout := structkey.Of(t); layout != nil {
		s.version = layout.Shape
		s.textEpochKey = s.epochKey
		s.epochKey += ":struct"
	}
	s.reportVersion = func(other string) {
		c.report(otherShape, errlog.Text(fmt.Sprintf("redislru: a process that uses this name has %s, and this one has %s; every write empties the cache until all have the same key type",
			describeVersion(other), describeVersion(s.version))))
	}
}

func describeVersion(version string) string {
	if version == textVersion {
		return "string, integer or MarshalText keys"
	}
	return fmt.Sprintf("keys of shape %.200q", version)
}
