package main

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	iisHeader = "#Software: Microsoft Internet Information Services 10.0\r\n#Version: 1.0\r\n#Date: 2026-05-01 10:00:00\r\n" +
		"#Fields: date time cs-uri-stem sc-status\r\n"
	iisRows = "2026-05-01 10:00:00 /a 200\r\n2026-05-01 10:00:01 /b 200\r\n"
	iis     = iisHeader + iisRows

	cloudFront = "#Version: 1.0\n#Fields: date time cs-uri-stem cs(User-Agent)\n" +
		"2026-05-01\t10:00:00\t/a\tcurl\n2026-05-01\t10:00:01\t/b\t\"a b\n"
	reordered = "#Fields: cs-uri-stem date\n/a 2026-05-01\n/b 2026-05-01\n"
	exchange  = "#Software: Exchange\n#Log-type: Proxy\n#Fields: date,time,cs-uri-stem\n1,,/a\n2,,/b\n"
)

func TestW3CLogs(t *testing.T) {
	for name, text := range map[string]string{
		"IIS":                 iisHeader + iisRows + iisRows,
		"concatenated":        "\ufeff" + iis + "\ufeff" + iis,
		"CloudFront":          cloudFront + cloudFront,
		"fields change":       iis + reordered,
		"separator changes":   cloudFront + iis,
		"commas":              exchange + exchange,
		"header without rows": iisHeader + iis + iis + iisHeader,
	} {
		for _, column := range []string{"cs-uri-stem", "3"} {
			var out strings.Builder
			require.NoError(t, run([]string{"-column", column, "-"}, strings.NewReader(text), &out, io.Discard), name)
			assert.Contains(t, out.String(), "W3C extended log with the key in field \"cs-uri-stem\"\n4 requests, cache capacity 500\n\nLRU        50.0%", name)
		}
	}
}

func TestLinesWithHashSign(t *testing.T) {
	for _, c := range []struct{ text, flags string }{
		{"#a\n#b\n#a\n#b\n", ""},
		{"#Version: a\n#Fields: b\n#Version: a\n#Fields: b\n", "-format keys"},
		{"#a,1\n#b: c,2\n#a,3\n#b: c,4\n", "-column 1"},
		{"# key size\n#a 1\n#b 2\n#a 3\n#b 4\n", "-column key"},
		{iisRows + iis, "-column 3"}, // starts in the middle of a log, like tail output
	} {
		var out strings.Builder
		require.NoError(t, run(strings.Fields(c.flags+" -"), strings.NewReader(c.text), &out, io.Discard), c.text)
		assert.Contains(t, out.String(), "4 requests, cache capacity 500\n\nLRU        50.0%", c.text)
	}
}

func TestInvalidW3CLogs(t *testing.T) {
	for _, c := range []struct{ text, flags, want string }{
		{iis, "", "choose the key with -column"},
		{iis, "-column url", `-:4: -column is "url", want a number from 1 to 4 or one of ["date" "time" "cs-uri-stem" "sc-status"]`},
		{iis + reordered, "-column 4", `-:7: #Fields line does not list "sc-status"`},
		{iis + "2026-05-01 10:00:02 /a b 200\n", "-column 3", "has 5 columns, want 4 like the #Fields line"},
	} {
		assert.ErrorContains(t, run(strings.Fields(c.flags+" -"), strings.NewReader(c.text), io.Discard, io.Discard), c.want)
	}
}
