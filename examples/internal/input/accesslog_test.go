package input

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParseAccess(t *testing.T) {
	const rest = ` [01/May/2026:10:00:01 +0000] "GET /a HTTP/1.1" 200 512`
	for who, want := range map[string]string{
		"192.0.2.1 - -":                            "192.0.2.1",
		"192.0.2.1:50312 - -":                      "192.0.2.1",
		"2001:db8::1 - Ann Smith":                  "2001:db8::1",
		"pc.example.org - ann":                     "pc.example.org",
		"www.example.com:443 192.0.2.1 - -":        "192.0.2.1",
		"10.0.0.1:80 192.0.2.1 - -":                "192.0.2.1",
		"www.example.com pc.example.org - -":       "pc.example.org",
		"64:ff9b::c000:201 - -":                    "64:ff9b::c000:201",
		"2001:2001::1 - -":                         "2001:2001::1",
		"pc.example.org:50312 - -":                 "pc.example.org",
		"a.log:192.0.2.1 - -":                      "192.0.2.1",
		"a.log:192.0.2.1:50312 - -":                "192.0.2.1",
		"a.log:2001:db8::7 - Ann Smith":            "2001:db8::7",
		"a.log:[2001:db8::7]:50312 - -":            "2001:db8::7",
		"a.log:12:2001:db8::7 - -":                 "2001:db8::7",
		"12:2001:db8::7 - -":                       "2001:db8::7",
		"a.log-12-192.0.2.1 - -":                   "192.0.2.1",
		`C:\my logs\a.log:192.0.2.1 - -`:           "192.0.2.1",
		"a.log:12:pc.example.org - -":              "pc.example.org",
		"a.log:example.com:443 192.0.2.1 - -":      "192.0.2.1",
		"a.log:192.0.2.1, 10.0.0.1 - -":            "192.0.2.1",
		"192.0.2.1, 10.0.0.1 - -":                  "192.0.2.1",
		"May 1 10:00:01 w nginx[7]: 192.0.2.1 - -": "192.0.2.1",
	} {
		a, err := ParseAccess(who + rest)
		require.NoError(t, err, who)
		require.Equal(t, []string{want, "GET", "/a", "2026-05-01 10:00:01"}, []string{a.Client, a.Method, a.Path, a.Time.Format(time.DateTime)})
	}
	for _, who := range []string{"10.0.0.1 192.0.2.1 - -", "- - -", ""} {
		_, err := ParseAccess(who + rest)
		require.ErrorContains(t, err, "cannot identify the client", who)
	}
	a, err := ParseAccess(`192.0.2.9 - - [01/May/2026:10:00:00 +0000] "-" 408 -`)
	require.NoError(t, err)
	require.Empty(t, a.Method)
}
