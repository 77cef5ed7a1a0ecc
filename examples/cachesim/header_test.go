package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// halfHits is the result for four requests with two distinct keys.
const halfHits = "\n4 requests, cache capacity 500\n\nLRU        50.0%"

func readColumn(column, text string) (string, error) {
	var out strings.Builder
	err := run([]string{"-column", column, "-"}, strings.NewReader(text), &out, io.Discard)
	return out.String(), err
}

var tables = []string{
	table,
	strings.ReplaceAll(table, ",", ";"),
	strings.ReplaceAll(table, ",", "\t"),
	strings.ReplaceAll(table, ",", " "),
	"key\nhome\nhome\nmy cart\nhome\n",
	"key,2025,2026\nhome,1,2\nhome,3,4\ncart,5,6\nhome,7,8\n",
	"user,key,city\nann lee,home,rome\nbob lee,home,oslo\ncat lee,cart,rome\ndan,home,pisa\n",
}

func TestPreamble(t *testing.T) {
	for _, preamble := range []string{
		"",
		"Requests in May\n",
		"\ufeffRequests in May\r\n\r\n",
		"Requests in May,,\n,,\n",
		"\"Requests, May\"\nThe 5\" screens only\n",
		"sep=,\n",
		"sep=,\nRequests in May\n",
		"# Exported 2026-05-01\n# All hosts\n",
		"Exported,2026-05-01\nRows,4\n\n",
		`{"exported": "2026-05-01"}` + "\n",
		strings.Repeat("Note\n", maxPreamble),

		// These also contain the column's name.
		"Requests in May by key\n",
		"Key statistics for May 2026\n",
		"# One row per key and second\n",
		"Grouped by,key\nRows,4\n",
	} {
		for _, clean := range tables {
			out, err := readColumn("key", preamble+clean)
			assert.NoError(t, err, "%q", preamble+clean)
			assert.Contains(t, out, halfHits, "%q", preamble+clean)
		}
	}
}

// A title that could be a header may cause an error, but never a wrong result.
func TestTitleWithColumnName(t *testing.T) {
	for _, title := range []string{"Key\n", "Key,,\n", "Grouped by,key\n", "Grouped by,key,\n", "Views by key\n", "Key statistics\n", "# Views by key\n"} {
		for _, clean := range append(slices.Clone(tables), "key,time\nhome,1\nhome,2\ncart,3\nhome,4\n") {
			if out, err := readColumn("key", title+clean); err != nil {
				assert.Regexp(t, `^-:2: line .* could be the header instead of line 1`, err.Error(), "%q", title+clean)
			} else {
				assert.Contains(t, out, halfHits, "%q", title+clean)
			}
		}
	}
}

func TestTableByName(t *testing.T) {
	for _, text := range []string{
		"Key\n" + table,
		"# Columns: time, key, size\n" + table,
		"# Columns: user, key\nuser,key\nann,a\nbob,a\ncat,b\ndan,a\n",
		"# Views by key\n" + strings.ReplaceAll(table, ",", " "),
		"# time key\n1 key\n2 key\n3 b\n4 key\n",
		",key\n0,key\n1,key\n2,b\n3,key\n",
		"key,time\nhome,1\nhome,2\n\nkey,time\ncart,3\n,\nhome,4\n# End of log\n",
		"#Remark: sorted by key\n" + table,
		"\"SEP=,\"\n" + table,
		"sep=,,,\n" + table,
		"sep=:\n" + strings.ReplaceAll(table, ",", ":"),
		"sep=;\nday, month, year;key\n1,5,2026;a\n2,5,2026;a\n3,5,2026;b\n4,5,2026;a\n",
		"sep=:\n" + strings.ReplaceAll(table, ",", ":") + "# End\n",
		"| time | key |\n|---:|---|\n| 1 | a |\n| 2 | a |\n| 3 | b |\n| 4 | a |\n",
		"time  key\n----  ---\n1     a\n2     a\n3     b\n4     a\n",
		"key\n\"a,1\"\n\"a,1\"\n\"b,1\"\n\"a,1\"\n",
		"key\nshop|1\nshop|1\nshop|2\nshop|1\n",
		"Key,key\n1,a\n2,a\n3,b\n4,a\n",
		"key\tnote\na\t5\" disk\na\tx\nb\ty\na\tz\n",
		"time\tkey\ttags\n1\ta\ta,b,c,d\n2\ta\ta,b,c,d\n3\tb\ta,b,c,d\n4\ta\ta,b,c,d\n",
	} {
		out, err := readColumn("key", text)
		assert.NoError(t, err, "%q", text)
		assert.Contains(t, out, halfHits, "%q", text)
	}
}

func TestTableByNumber(t *testing.T) {
	const spaced = "1 a\n2 a\n3 b\n4 a\n"
	for text, line := range map[string]int{
		table:                                                      2,
		"sep=,\n" + table:                                          3,
		"Requests in May\n" + table:                                3,
		"Requests in May 2026,,\n,,\n" + table:                     4,
		"# Exported today\n# a, b, c\n" + table:                    4,
		"Requests, May 2026\ntime key\n" + spaced:                  3,
		"# Exported 2026-05-01\n" + spaced:                         2,
		"# user key\nann a\nbob a\ncat b\ndan a\n":                 2,
		"user,page\nann,a\nbob,a\ncat,b\ndan,a\n":                  2,
		"time,key\n1,a\n2,a\ntime,key\n3,b\n4,a\n":                 2,
		"1 a x,y\n2 a\n3 b not so good\n4 a\n":                     1,
		"1 a \"X11; Linux\"\n2 a \"X11; Linux\"\n3 b -\n4 a -\n":   1,
		"n;key;tags\n1;a;w,x,y,z\n2;a;w,x,y,z\n3;b;,,,\n4;a;,,,\n": 2,
	} {
		out, err := readColumn("2", text)
		assert.NoError(t, err, "%q", text)
		assert.Contains(t, out, fmt.Sprintf("first row is line %d, %q", line, strings.Split(text, "\n")[line-1]), "%q", text)
		assert.Contains(t, out, halfHits, "%q", text)
	}
}

// One comma must not change the separator, wherever it is.
func TestCommaInSpaceSeparatedLog(t *testing.T) {
	for at := range headLines + 2 {
		log := strings.Repeat("1 a -\n", at) + "1 a x,y\n" + strings.Repeat("1 a -\n", headLines+1-at)
		for column, header := range map[string]string{"2": "", "key": "time key note\n"} {
			out, err := readColumn(column, header+log)
			require.NoError(t, err, "line %d", at+1)
			require.Contains(t, out, "62 requests, cache capacity 500\n\nLRU        98.4%", "line %d", at+1)
		}
	}
}

func TestSkippedLinesMessage(t *testing.T) {
	var stderr strings.Builder
	require.NoError(t, run([]string{"-column", "key", "-"}, strings.NewReader("Requests\n\n"+table+table), io.Discard, &stderr))
	assert.Equal(t, "cachesim: skipped 2 lines with a title, a comment or a repeated header\n", stderr.String())
}

func TestInvalidTable(t *testing.T) {
	for _, c := range []struct{ text, column, want string }{
		{"Requests in May\n" + table, "id", `-:2: -column is "id", want a number from 1 to 3 or one of ["time" "key" "size"]`},
		{table, "home", `-:1: -column is "home"`},
		{strings.Repeat("Note\n", maxPreamble+1) + table, "key", "at most 20 lines may precede the header"},
		{"Requests in May\n" + table + "5,home\n", "key", `-:7: line "5,home" has 2 columns, want 3`},
		{"Grouped by,key\nkey,time\nhome,1\nhome,2\n", "key", `-:2: line "key,time" could be the header instead of line 1`},
		{"# user key\nann key\nbob a\ncat b\n", "key", `-:2: line "ann key" could be the header`},
		{"key\nshop|key|1\nshop|item|2\nshop|item|3\n", "key", `-:2: line "shop|key|1" could be the header`},
		{"key\na\nkey\nb\n", "key", `-:3: line "key" could be a repeated header or a key`},
		{table + "# 5,home,512\n", "key", `-:6: line "# 5,home,512" could be a comment or a row`},
		{"time key\n2026-05-01 10:00:01 a\n", "key", `-:2: line "2026-05-01 10:00:01 a" has 3 columns, want 2: if values contain spaces`},
		{"Grouped by,key,day\n2026,id,key\n1,2,a\n3,4,a\n", "key", `-:2: line "2026,id,key" could be the header`},
		{"Key\ntime,page\n1,a\n2,a\n", "key", `-:1: line "Key" has 1 column, but most lines below it have more`},
		{"key,key\n1,a\n2,a\n", "key", `-:1: -column "key" matches columns 1 and 2`},
		{"time,key\n1,a,\n2,a,\n", "key", `-:2: line "1,a," has 3 columns, want 2 like line 1`},
		{"time,key\n" + strings.Repeat("1,a\n", 30) + "Key,Time\na,2\n", "key", `-:32: line "Key,Time" could be another header`},
		{"Requests in May\ntime,key\n", "key", "no requests"},
		{"sep=,\n", "key", "no requests"},
		{"# Nothing\n", "1", "no requests"},
		{"Requests in May\n" + strings.Repeat("x", 2<<20), "key", "-:2: line is too long"},
	} {
		_, err := readColumn(c.column, c.text)
		assert.ErrorContains(t, err, c.want, "%.60q", c.text)
	}
}
