package redislimit_test

import (
	"strings"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/stretchr/testify/assert"
)

// Distinct keys from untrusted clients must never collide, whatever they contain.
func TestHostileKeys(t *testing.T) {
	c, prefix := connect(t)
	l := newLimiter(t, c, ratelimit.PerHour(3), redislimit.WithPrefix(prefix))
	keys := []string{"", "{", "}", "{}", "{a}", "{a}b", "a{", "7b", "{7b}", "a\x00b", "a\r\nb", "\xff\xfe", "sha256:", "{sha256:}", strings.Repeat("k", 256), strings.Repeat("k", 257), strings.Repeat("k", 258), strings.Repeat("{", 1<<20)}
	for i, key := range keys {
		r := must[ratelimit.Result](t)(l.Decide(ctx, key, 1))
		assert.Equal(t, int64(2), r.Remaining, "%d: %.20q", i, key)
	}
	names := must[[]string](t)(c.Keys(ctx, "*").Result())
	count := 0
	for _, name := range names {
		if rest, ours := strings.CutPrefix(name, prefix); ours {
			count++
			assert.LessOrEqual(t, len(rest), 514)
			if open := strings.IndexByte(rest, '{'); open >= 0 {
				assert.Zero(t, open, "%q: the key injected a hash tag", rest)
			}
		}
	}
	assert.Equal(t, len(keys), count)
}
