package compat

import (
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/require"
)

// Release c96cc88 added "unlimited" to the Quota text format. The library never writes the word, but
// users store it in their configuration. Package upgrade tests that release's batched redislru scripts.
func init() {
	text := func(name, text string) subject {
		return subject{
			name:  name,
			write: func(*testing.T) []byte { return []byte(text) },
			query: func(t *testing.T, encoded []byte, out *queryResults) {
				var q ratelimit.Quota
				require.NoError(t, q.UnmarshalText(encoded))
				queryQuota(out, q)
			},
		}
	}
	laterSubjects = append(laterSubjects, func() []subject {
		return []subject{
			text("ratelimit/quota-unlimited-text", "unlimited"),
			text("ratelimit/quota-unlimited-monthly-text", "unlimited a month from day 15 in Europe/Berlin"),
		}
	})
}
