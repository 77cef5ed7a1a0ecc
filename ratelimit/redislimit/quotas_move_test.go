package redislimit_test

import (
	"bytes"
	"math"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This follows "Moving usage to Redis or a new secret" in docs/ratelimit/metered.md. The first attempt
// is interrupted, so the procedure starts over.
func TestMoveSavedUsage(t *testing.T) {
	accounts := []struct {
		key          string
		amount, used int64
	}{{"within", 100, 40}, {"overage", 100, 250}, {"suspended", 0, 70}, {"idle", 100, 0}}
	quotas := map[string]ratelimit.Quota{}
	for _, a := range accounts {
		quotas[a.key] = *longQuota(a.amount)
	}
	quotaOf := func(key string) ratelimit.Quota { return quotas[key] }
	unlimited := longQuota(math.MaxInt64)
	secret := ratelimit.WithSecret([16]byte{1})

	stopped := must[*ratelimit.Quotas](t)(ratelimit.NewQuotas(quotaOf, secret))
	for _, a := range accounts {
		require.NoError(t, stopped.Charge(ctx, a.key, a.used))
	}
	var snapshot bytes.Buffer
	must[int64](t)(stopped.WriteTo(&snapshot))
	old := must[*ratelimit.Quotas](t)(ratelimit.NewQuotas(func(string) ratelimit.Quota { return *unlimited }, secret))
	must[int64](t)(old.ReadFrom(&snapshot))

	client, prefix := connect(t)
	moved := must[*redislimit.Quotas](t)(redislimit.NewQuotas(client, quotaOf, redislimit.WithPrefix(prefix), longTimeout))
	defer moved.Close()
	usage := func(d ratelimit.Decider, key string) int64 {
		r := must[ratelimit.Result](t)(ratelimit.Peek(ctx, d, key))
		return r.Limit - r.Remaining
	}
	for _, reached := range []int{2, len(accounts)} {
		for _, a := range accounts[:reached] {
			require.NoError(t, moved.Reset(ctx, a.key))
			require.NoError(t, moved.Charge(ctx, a.key, usage(old, a.key)))
		}
	}

	for _, a := range accounts {
		quotas[a.key] = *unlimited
		assert.Equal(t, a.used, usage(moved, a.key), a.key)
	}
}
