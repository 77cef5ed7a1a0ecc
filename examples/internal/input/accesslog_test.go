package input

import (
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestForwardedLists(t *testing.T) {
	const rest = ` [01/May/2026:10:00:01 +0000] "GET /a HTTP/1.1" 200 512`
	for want, lists := range map[string][]string{
		"203.0.113.7": {
			"203.0.113.7,10.0.0.1",
			"203.0.113.7,10.0.0.1, 10.0.0.2",
			"203.0.113.7 , 10.0.0.1",
			"203.0.113.7,+10.0.0.1",   // IIS
			"203.0.113.7,%2010.0.0.1", // CloudFront
			"203.0.113.7:50312",       // ALB and IIS can append the port
			"203.0.113.7:50312, 10.0.0.1:443",
			"203.0.113.7, [2001:db8::1]:443",
			`"203.0.113.7"`, // Envoy
			`"203.0.113.7,10.0.0.1"`,
			`"203.0.113.7, 10.0.0.1"`,
			"{203.0.113.7, 10.0.0.1}", // HAProxy
			"::ffff:203.0.113.7,10.0.0.1",
			"::ffff:203.0.113.7",
			"unknown,203.0.113.7",
			"unknown,+203.0.113.7,+10.0.0.1",
			"unix:, 203.0.113.7",
			"for=203.0.113.7;proto=https, for=10.0.0.1",
			"203.0.113.7,10.0.0.1 10.0.0.2", // followed by the peer's address
		},
		"2001:db8::7": {
			"2001:db8::7,10.0.0.1",
			"2001:DB8:0::7,2001:db8::1",
			"[2001:db8::7],10.0.0.1",
			"[2001:db8::7]:50312, 10.0.0.1",
			"2001:db8::7:50312,10.0.0.1",
			`for=\"[2001:db8::7]:50312\",for=10.0.0.1`, // Apache's quote escaping
			`for=\x22[2001:db8::7]\x22, for=10.0.0.1`,  // nginx's quote escaping
		},
	} {
		for _, list := range lists {
			for _, prefix := range []string{"", "a.log:12:", "www.example.com:443 ", "10.0.0.9:80 "} {
				a, err := ParseAccess(prefix + list + " - -" + rest)
				assert.NoError(t, err)
				assert.Equal(t, want, a.Client, prefix+list)
			}
		}
	}
}

// Support for forwarded lists must not add allocations for ordinary lines.
func TestParseAccessAllocations(t *testing.T) {
	testkit.NotUnderRace(t)
	const line = `192.0.2.1 - - [01/May/2026:10:00:01 +0000] "GET /a HTTP/1.1" 200 512`
	assert.LessOrEqual(t, testing.AllocsPerRun(10, func() { _, _ = ParseAccess(line) }), 10.0)
}

func TestParseAccess(t *testing.T) {
	const rest = ` [01/May/2026:10:00:01 +0000] "GET /a HTTP/1.1" 200 512`
	for prefix, want := range map[string]string{
		"192.0.2.1 - -":                            "192.0.2.1",
		"192.0.2.1:50312 - -":                      "192.0.2.1",
		"2001:db8::1 - Ann Smith":                  "2001:db8::1",
		"pc.example.org - ann":                     "pc.example.org",
		"192.0.2.1, - -":                           "192.0.2.1",
		`pc.example.org - ""`:                      "pc.example.org",
		"pc.example.org - CN=Ann,O=Shop":           "pc.example.org",
		"2345:2001:db8:1:2:3:4:5:6 - -":            "2001:db8:1:2:3:4:5:6",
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
		a, err := ParseAccess(prefix + rest)
		require.NoError(t, err, prefix)
		require.Equal(t, []string{want, "GET", "/a", "2026-05-01 10:00:01"}, []string{a.Client, a.Method, a.Path, a.Time.Format(time.DateTime)})
	}
	for _, prefix := range []string{"10.0.0.1 192.0.2.1 - -", "- - -", ""} {
		_, err := ParseAccess(prefix + rest)
		require.ErrorContains(t, err, "cannot identify the client", prefix)
	}
	a, err := ParseAccess(`192.0.2.9 - - [01/May/2026:10:00:00 +0000] "-" 408 -`)
	require.NoError(t, err)
	require.Empty(t, a.Method)
}
