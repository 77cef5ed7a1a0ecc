package repocheck

import (
	jsonv1 "encoding/json"
	"encoding/json/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/distkit/distkit/ratelimit/llmlimit"
	"github.com/distkit/distkit/ring"
	"github.com/distkit/distkit/vclock/shiviz"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// By default, json/v2 skips a name that differs in case, which would leave a setting unset with no error.
func TestSettingsIgnoreCaseInJSON(t *testing.T) {
	samples := map[string]string{"[]netip.Prefix": `["10.0.0.0/8"]`, "string": `"a"`, "bool": "true", "lru.WriteMode": `"WriteBehind"`}
	for _, settings := range []any{httplimit.ClientIP{}, llmlimit.Limits{}, lru.Backing[string]{}, quorum.Hedge{}, ring.Node{}, shiviz.Format{}} {
		typ := reflect.TypeOf(settings)
		for field := range typ.Fields() {
			if field.Type.Kind() == reflect.Func {
				continue
			}
			value, ok := samples[field.Type.String()]
			if !ok {
				value = "1"
			}
			data := []byte(`{"` + strings.ToLower(field.Name) + `":` + value + `}`)
			want, got := reflect.New(typ), reflect.New(typ)
			require.NoError(t, jsonv1.Unmarshal(data, want.Interface()))
			require.False(t, want.Elem().IsZero())
			require.NoError(t, json.Unmarshal(data, got.Interface(), jsonv1.FormatDurationAsNano(true)))
			assert.Equal(t, want.Interface(), got.Interface(), "%s", data)
		}
	}
}
