package redislru

import (
	"errors"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
)

func TestParseReplID(t *testing.T) {
	for text, want := range map[string]string{
		"role:master\r\nmaster_replid:8a3f\r\nmaster_replid2:00\r\n": "8a3f",
		"role:master\r\n":                      "-",
		"role:slave\r\nmaster_replid:8a3f\r\n": "",
	} {
		replID, ok := parseReplID(redis.NewStringResult(text, nil))
		assert.Equal(t, want, replID)
		assert.Equal(t, want != "", ok)
	}
	_, ok := parseReplID(redis.NewStringResult("", errors.New("NOPERM")))
	assert.False(t, ok)
}
