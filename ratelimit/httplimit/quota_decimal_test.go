package httplimit_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
)

func TestDecimalRemaining(t *testing.T) {
	quotas := func(remaining string) []httplimit.Quota {
		return httplimit.Quotas(http.Header{"X-Ratelimit-Remaining": {remaining}, "X-Ratelimit-Reset": {"60"}})
	}
	for text, want := range map[string]int64{
		"988.0": 988, "988.00": 988, "12.75": 12, "0.9": 0, ".5": 0, "7.": 7,
		"0.99999999999999999999": 0, "9007199254740993.5": 9007199254740993,
	} {
		assert.Equal(t, []httplimit.Quota{{Remaining: want, Reset: time.Minute}}, quotas(text), text)
	}
	for _, text := range []string{"", ".", "-0.5", "-1.0", "1.2.3", "1.0e3", "1e3", "1.x", "1,5", "NaN", "Inf"} {
		assert.Empty(t, quotas(text), text)
	}
}
