package redislimit_test

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit/llmlimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// restore runs the Redis commands in a JSON file, with the store's prefix added to their keys.
func (s llmStore) restore(t *testing.T, path string) {
	var commands [][]any
	require.NoError(t, json.Unmarshal(must[[]byte](t)(os.ReadFile(path)), &commands))
	for _, args := range commands {
		args[1] = s.prefix + args[1].(string)
		var err error
		s.outside(func() { err = s.Scripter.(*redis.Client).Do(ctx, args...).Err() })
		require.NoError(t, err)
	}
}

// The files hold the keys that release abe7cc46 stored at the start of a bubble, with all the limits
// below. Two calls had used 35,000 of TokensPerMinute, 29,000 input tokens and 4,500 output tokens.
// The files must never change.
func TestLLMReadsStoredKeys(t *testing.T) {
	for name, c := range map[string]struct {
		limits            llmlimit.Limits
		prompt, maxTokens int64
		wait              bool
	}{
		"no request left":    {llmlimit.Limits{RequestsPerMinute: 600}, 1, 1, true},
		"the rest of tokens": {llmlimit.Limits{TokensPerMinute: 100_000}, 64_500, 500, false},
		"one more token":     {llmlimit.Limits{TokensPerMinute: 100_000}, 64_501, 500, true},
		"the rest of input":  {llmlimit.Limits{InputTokensPerMinute: 60_000}, 31_000, 1, false},
		"one more of input":  {llmlimit.Limits{InputTokensPerMinute: 60_000}, 31_001, 1, true},
		"the rest of output": {llmlimit.Limits{OutputTokensPerMinute: 10_000}, 1, 4500, false}, // 90% is usable
		"one more of output": {llmlimit.Limits{OutputTokensPerMinute: 10_000}, 1, 4501, true},
	} {
		for file, bucket := range map[string]bool{"llm_windows.json": false, "llm_buckets.json": true} {
			t.Run(name+"/"+file, func(t *testing.T) {
				inBubble(t, func(t *testing.T, s *bubbleStore) {
					store := llmStore{bubbleStore: s}
					store.restore(t, "testdata/abe7cc46/"+file)
					c.limits.TokenBucket = bucket
					start := time.Now()
					must[*llmlimit.Reservation](t)(store.newLLM(t, c.limits).Wait(t.Context(), c.prompt, c.maxTokens))
					assert.Equal(t, c.wait, time.Since(start) > 0, "the call waited for %v", time.Since(start))
				})
			})
		}
	}
}
