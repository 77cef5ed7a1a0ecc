package httpquorum

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAQueryWithTooManyPairsHasNoParameters(t *testing.T) {
	for pairs, want := range map[int]string{10_000: "cart", 10_001: ""} {
		_, key, _, _ := parameters(strings.Repeat("a=1&", pairs-1) + "key=cart")
		require.Equal(t, want, key, "%d pairs", pairs)
	}
}

func FuzzParameters(f *testing.F) {
	for _, query := range []string{
		"",
		"check=1f&key=a%2Fb+c&nonce=2e&owner=node-1",
		"key=first&key=second&tenant=shop",
		"key=&key=second&owner&owner=a",
		"key=%zz&key=second&%zz=1&nonce=%",
		"key=a;owner=b&key=c&check;=d",
		"%6Bey=escaped&&=&owner==a=",
	} {
		f.Add(query)
	}
	f.Fuzz(func(t *testing.T, query string) {
		if len(query) >= 10_000 {
			t.Skip("url.ParseQuery may limit the number of parameters")
		}
		want, _ := url.ParseQuery(query)
		check, key, nonce, owner := parameters(query)
		require.Equal(t, []string{want.Get("check"), want.Get("key"), want.Get("nonce"), want.Get("owner")}, []string{check, key, nonce, owner})
	})
}
