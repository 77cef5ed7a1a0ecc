package main

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A row can contain the column's name in a list, or in a key that has several parts.
func TestRowWithNameInList(t *testing.T) {
	for _, text := range []string{
		"page,fields\n/a,stock|page|price\n/b,stock|name|price\n/a,id|size|time\n",
		"page,fields\n/a,stock|page|price\n/b,1|2|3\n/a,4|5|6\n",
		"page;fields\n/a;id,name,size\n/b;id,page,size\n/b;id,name,time\n",
		"page tags\n/a new,page,sale\n/b old,item,sale\n/a new,item,hot\n",
		"page\nproduct|page|43\nproduct|page|44\nproduct|page|43\n",
		"page\nproduct|page|43\nproduct|item|44\nproduct|item|44\n",
		"page\nshop|page|top\nshop|item|new\nshop|item|new\n",
		"page\nhome\nshop;page;top\nshop;page;top\n",
	} {
		for _, title := range []string{"", "Requests in May\n"} {
			got, stderr := summaryOf(t, "page", title+text)
			assert.Contains(t, got, "3 requests, cache capacity 500\n\nLRU        33.3%", "%q", title+text)
			assert.Equal(t, title != "", strings.Contains(stderr, "skipped 1 line"), "%q: %s", title+text, stderr)
			assert.NotContains(t, stderr, "warning", "%q", title+text)
		}
	}
}

func TestUnknownColumnInList(t *testing.T) {
	const text = "page,fields\n/a,id|name|size\n/b,id|price|size\n/a,id|name|size\n"
	err := run([]string{"-column", "price", "-"}, strings.NewReader(text), io.Discard, io.Discard)
	assert.ErrorContains(t, err, `-:1: -column is "price"`)
}

// These titles would work as headers, but the lines below show that they are not.
func TestTitleThatWorksAsHeader(t *testing.T) {
	const words = "user,key,city\nann lee,home,rome\nbob lee,home,oslo\ncat lee,cart,rome\n"
	for _, c := range []struct{ title, clean string }{
		{"Key\n", table},
		{"Key\nAll hosts\n", table},
		{"Key\n\n", words},
		{"Key\nPeriod,May,all hosts\n\n", table},
		{"Key,,\n", words},
		{"Export\nGroup by,Key\nPeriod,May 2026\n\n", "key,date\n\nhome,2026-05-01\nhome,2026-05-02\ncart,2026-05-03\n"},
		{"Export\n\nGroup by,Key\n\nPeriod,May 2026\n\n", "key,time\n\nhome,1\n\nhome,2\n\ncart,3\n"},
		{"Views by key\nPeriod,May 2026,all hosts\n\n", "local time,key,user name\n2026-05-01 10:00,home,ann lee\n2026-05-01 10:01,home,bob lee\n"},
		{"Export\nGroup by,Key\n", "key;size\nhome;1,5\nhome;2,5\n"},
		{"Key statistics\n", words},
		{"Views by key\n", "user,key,city\nann b lee,home,rome\nbob,home,oslo\ncat,cart,pisa\n"},
		{"Key statistics\n", strings.ReplaceAll(words, ",", "\t")},
		{"Key statistics\n", "local time,key\n2026-05-01 10:00,home\n2026-05-01 10:01,home\n"},
	} {
		want, _ := summaryOf(t, "key", c.clean)
		got, stderr := summaryOf(t, "key", c.title+c.clean)
		assert.Equal(t, want, got, "%q", c.title+c.clean)
		assert.NotContains(t, stderr, "warning", "%q", c.title+c.clean)
	}
}

// If the first two lines could both be the header, the first is used, and a warning names the second.
func TestAmbiguousHeader(t *testing.T) {
	for _, text := range []string{
		"key\nuser,key\nann,home\nbob,cart\n",
		"key\nuser,key\nann,home\nbob,key\n",
		"key\nkey,2025,2026\nhome,1,2\ncart,3,4\n",
		"key\nshop|key|all\nshop|item|1\nshop|item|2\n",
		"Grouped by,key\nkey,time\nhome,1\ncart,2\n",
		"Views by key\ntime key size\n1 home 512\n2 cart 512\n",
		"name,key,\nuser,key,city\nann,home,rome\nbob,cart,oslo\n",
		"key,\nuser,key\nann,home\nbob,cart\n",
		"key note\nkey\nhome slow\ncart\n",
	} {
		got, stderr := summaryOf(t, "key", text)
		assert.Contains(t, got, "\n3 requests", "%q", text)
		assert.Regexp(t, `^cachesim: warning: -:2: line .* could be the header instead of line 1`, stderr, "%q", text)
	}
}

// The first three lines could be notes, or the start of a table that has a blank line.
func TestNotesThatWorkAsTable(t *testing.T) {
	_, stderr := summaryOf(t, "key", "Group by,Key\nPeriod,May 2026\n\nkey,time\nhome,1\nhome,2\ncart,3\n")
	assert.Contains(t, stderr, `warning: -:4: line "key,time" could be the header instead of line 1`)
}

func TestCommentBelowCommentedHeader(t *testing.T) {
	got, _ := summaryOf(t, "key", "# key,size\n# sorted by,key\nhome,1\nhome,2\ncart,3\n")
	assert.Contains(t, got, "LRU        25.0%")
}

func TestErrorNamesOtherHeader(t *testing.T) {
	const text = "Key,\nnote,key\nslow,/a\n,/b\nslow,/a\n"
	err := run([]string{"-column", "key", "-"}, strings.NewReader(text), io.Discard, io.Discard)
	assert.ErrorContains(t, err, `-:4: line ",/b" has no key`)
	assert.ErrorContains(t, err, `-:2: line "note,key" could be the header`)
}

// The first row has the column's name as a value, and fits the other rows better than the header does.
func TestRowBelowHeaderWithUnusedColumn(t *testing.T) {
	got, stderr := summaryOf(t, "page", "time page kind error\n10:00 /a page\n10:01 /b api\n10:02 /a asset\n")
	assert.Contains(t, got, "3 requests, cache capacity 500\n\nLRU        33.3%")
	assert.Empty(t, stderr)
}

func TestJSONIsReportedOnce(t *testing.T) {
	const text = `{"time":0,"key":"k0","size":3}` + "\n"
	err := run([]string{"-column", "key", "-"}, strings.NewReader(text), io.Discard, io.Discard)
	require.ErrorIs(t, err, errJSON)
	assert.Equal(t, 1, strings.Count(err.Error(), errJSON.Error()))
}
