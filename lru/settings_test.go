package lru_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"testing"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/require"
)

func ExamplePolicy_UnmarshalText() {
	policy := lru.LRU
	flags := flag.NewFlagSet("server", flag.ExitOnError)
	flags.Func("policy", "eviction policy", func(s string) error { return policy.UnmarshalText([]byte(s)) })
	if err := flags.Parse([]string{"-policy", "s3-fifo"}); err != nil {
		log.Fatal(err)
	}
	fmt.Println("policy:", policy)
	// Output: policy: S3FIFO
}

func TestSettingsByNameAndNumber(t *testing.T) {
	type config struct {
		Policy lru.Policy
		Mode   lru.WriteMode
	}
	for p := lru.LRU; p <= lru.Adaptive; p++ {
		want := config{p, lru.WriteMode(p % 3)}
		stored, err := json.Marshal(want)
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintf(`{"Policy":%d,"Mode":%d}`, p, p%3), string(stored))
		for _, data := range [][]byte{stored, fmt.Appendf(nil, `{"Policy":%q,"Mode":%q}`, p, want.Mode)} {
			var got config
			require.NoError(t, json.Unmarshal(data, &got))
			require.Equal(t, want, got)
		}
	}
	var p lru.Policy
	require.NoError(t, p.UnmarshalText([]byte("w-tinylfu")))
	require.Equal(t, lru.Adaptive, p)
	require.ErrorContains(t, new(lru.Policy).UnmarshalText([]byte("arc")), `lru: policy is "arc", want one of LRU, FIFO`)
}
