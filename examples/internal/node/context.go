package node

// A causal context maps each actor to the counter of its latest write that the client has seen.
// Counters are per key, so a write that used another key's context would overwrite values that the
// client never saw. To detect this, each context has an extra entry, the key mark, which identifies
// its key.

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/vclock"
)

// keyMark is the prefix of the context entry that identifies the key. No actor ID starts with it.
const keyMark = "#"

func markForKey(key string) string {
	return keyMark + strconv.FormatUint(distkit.HashString(key), 36)
}

// WithoutKeyMark returns a context for key without the entry that identifies the key.
func WithoutKeyMark(context vclock.Clock, key string) vclock.Clock {
	return context.Without(markForKey(key))
}

// setContext sets the response's X-Context header to c, unless c is empty. It adds the key mark,
// which copies written by the first release lack.
func setContext(h http.Header, key string, c vclock.Clock) error {
	token, err := c.Merge(clockOf(markForKey(key), 1)).MarshalText()
	if err == nil && c != (vclock.Clock{}) {
		h.Set(wire.HeaderContext, string(token))
	}
	return err
}

// requestContext parses the causal context of a request for key and strips its key mark. If the
// context belongs to another key, it returns an empty context and sets wrongKey. Contexts from the
// first release have no key mark and are accepted.
func requestContext(r *http.Request, key string) (seen vclock.Clock, wrongKey bool, err error) {
	token := r.Header.Get(wire.HeaderContext)
	if token == "" {
		return seen, false, nil
	}
	if err := seen.UnmarshalText([]byte(token)); err != nil {
		return seen, false, badRequest{fmt.Errorf("%s is %.100q: %w", wire.HeaderContext, token, err)}
	}
	own := markForKey(key)
	for id := range seen.All() {
		if strings.HasPrefix(id, keyMark) && id != own {
			return vclock.Clock{}, true, nil
		}
	}
	return seen.Without(own), false, nil
}
