package expr_test

import (
	"strings"
	"testing"

	"github.com/distkit/distkit/quorum/expr"
	"github.com/stretchr/testify/require"
)

func TestParseLanguage(t *testing.T) {
	for in, want := range map[string]string{
		"a*b+choose2(c,d,e)":          "a*b + choose2(c, d, e)",
		" ( (a) ) ":                   "a",
		"majority(a, b, c, d)":        "choose3(a, b, c, d)",
		"choose2 (a, b)":              "a*b",
		"choose1(a, b)":               "a + b",
		"choose2":                     "choose2",
		"weighted2(a=1, b=1)":         "a*b",
		`weighted4("a b"=3, c=2)`:     `weighted4("a b"=3, c=2)`,
		"majority(a*b, (c + d), e)":   "choose2(a*b, c + d, e)",
		"größe*日本":                    "größe*日本",
		`"majority"*a`:                "majority*a",
		"a\n\t+ b":                    "a + b",
		"f1 + f2*majority(x, y, z)*q": "f1 + f2*choose2(x, y, z)*q",
	} {
		e, err := expr.Parse(in)
		require.NoError(t, err, in)
		require.Equal(t, want, e.String())
	}
}

func TestParseErrors(t *testing.T) {
	deep := strings.Repeat("(", 80) + "a" + strings.Repeat(")", 80)
	var wide strings.Builder
	wide.WriteString("a0")
	for i := range 64 {
		wide.WriteString("+a" + strings.Repeat("x", i+1))
	}
	for in, want := range map[string]string{
		"":                             "ends at byte 0, want a node",
		"a*":                           "ends at byte 2, want a node",
		"a b":                          "'b' at byte 2, want * or + or the end",
		"(a":                           "ends at byte 2, want )",
		"a)":                           "')' at byte 1",
		"choose0(a)":                   "cannot choose 0 of 1 operands, want 1 to 1",
		"choose3(a, b)":                "cannot choose 3 of 2 operands, want 1 to 2",
		"choose(a, b)":                 `unknown gate "choose" at byte 0`,
		"some2(a, b)":                  `unknown gate "some2" at byte 0`,
		"choose9999999999999999999(a)": "is too large",
		"choose2(a; b)":                "';' at byte 9, want , or )",
		"weighted3(a=1, b=1)":          "threshold is 3, want 1 to the sum of the weights, 2",
		"weighted3(a=1, a=2)":          `duplicate weight for "a" at byte 15`,
		"weighted3(a=0, b=5)":          `weight of "a" is 0, want 1 to`,
		"weighted3(a=x)":               `weight of "a" is "x", want a number`,
		"weighted3(a)":                 "want = and a weight",
		"weighted3(a=3":                "want , or )",
		`""`:                           "want a nonempty name",
		`"a`:                           "want a quoted name",
		"a*\xff":                       "at byte 2",
		deep:                           "more than 64 open parentheses",
		wide.String():                  "65 nodes, want at most 64",
	} {
		_, err := expr.Parse(in)
		require.ErrorContains(t, err, want, in)
	}
	_, err := expr.Parse(deep)
	require.ErrorIs(t, err, expr.ErrTooComplex)
	_, err = expr.Parse(wide.String())
	require.ErrorIs(t, err, expr.ErrTooComplex)
}
