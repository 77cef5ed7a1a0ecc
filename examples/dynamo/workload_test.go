package main

import (
	"iter"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const commonLog = `10.0.0.1 - - [10/Oct/2000:13:55:36 -0700] "GET /index.html HTTP/1.0" 200 2326
10.0.0.2 - frank [10/Oct/2000:13:55:37 -0700] "POST /cart HTTP/1.1" 201 - "http://example.com/" "agent \"x\""
garbage
10.0.0.1 - - [10/Oct/2000:13:55:38 -0700] "DELETE /cart?id=1 HTTP/1.1" 204 0
10.0.0.3 - - [10/Oct/2000:13:55:39 -0700] "GET / HTTP/1.1" 200 1
`

func take(seq iter.Seq[Request], n int) (list []Request) {
	for r := range seq {
		if list = append(list, r); len(list) == n {
			break
		}
	}
	return list
}

func TestAccessLog(t *testing.T) {
	path := filepath.Join(t.TempDir(), "access.log")
	require.NoError(t, os.WriteFile(path, []byte(commonLog), 0o600))
	w, err := openWorkload(path, nil, 2000)
	require.NoError(t, err)
	assert.Equal(t, "access.log", w.Name)
	assert.Len(t, w.Items, 4)
	assert.Equal(t, []Request{
		{Read, "index.html", "10.0.0.1"}, {Update, "cart", "10.0.0.2"}, {Delete, "cart?id=1", "10.0.0.1"}, {Read, "index", "10.0.0.3"}, {Read, "index.html", "10.0.0.1"},
	}, take(w.Traffic(0, 1), 5), "requests should follow the log and then wrap around")
	assert.Equal(t, []Request{{Update, "cart", "10.0.0.2"}, {Read, "index", "10.0.0.3"}}, take(w.Traffic(1, 2), 2), "each of two clients should get every other request")
}

func TestAccessLogWithUnusualFirstLine(t *testing.T) {
	for _, first := range []string{`192.0.2.9 - - [01/May/2026:10:00:00 +0000] "-" 408 -`, "\ufeffrotated at noon"} {
		w, err := openWorkload("-", strings.NewReader(first+"\r\n"+commonLog), 2000)
		require.NoError(t, err)
		assert.Len(t, w.Items, 4)
		assert.Equal(t, []Request{{Read, "index.html", "10.0.0.1"}}, take(w.Traffic(0, 1), 1))
	}
}

// Every client must get requests even if most input lines contain no words.
func TestWorkloadWithFewWords(t *testing.T) {
	const numbers = "1,512,42\n2,512,43\n3,512,42\n"
	w, err := openWorkload("-", strings.NewReader("time,size,block\n"+numbers), 2000)
	require.NoError(t, err)
	for share := range 4 {
		assert.Equal(t, []Request{{Visit, "word/time", "line/000001"}}, take(w.Traffic(share, 4), 1))
	}
	_, err = openWorkload("-", strings.NewReader(numbers), 2000)
	assert.EqualError(t, err, "-input: standard input contains no words or requests")
}

func TestWordWorkload(t *testing.T) {
	w, err := openWorkload("-", strings.NewReader("the cat\n\nand the dog, déjà vu\n"), 2000)
	require.NoError(t, err)
	require.Len(t, w.Items, 2)
	assert.Equal(t, []Request{
		{Visit, "word/the", "line/000001"},
		{Visit, "word/cat", "line/000001"},
		{Visit, "word/and", "line/000002"},
		{Visit, "word/the", "line/000002"},
		{Visit, "word/dog", "line/000002"},
		{Visit, "word/déjà", "line/000002"},
	}, take(w.Traffic(0, 1), 6))
}

func TestSourceTreeWorkload(t *testing.T) {
	a, err := openWorkload("", nil, 2000)
	require.NoError(t, err)
	b, err := openWorkload("", nil, 2000)
	require.NoError(t, err)
	assert.Equal(t, "GOROOT/src", a.Name)
	assert.Len(t, a.Items, 2000)
	assert.Equal(t, take(a.Traffic(3, 16), 1000), take(b.Traffic(3, 16), 1000))
	for _, item := range a.Items {
		assert.LessOrEqual(t, len(item.Value), maxValue)
	}
	s := wordWorkload("sample", []Item{{"sample", sample}}, true, 2000)
	require.NotNil(t, s, "the fallback sample text should produce a workload")
	assert.NotEmpty(t, take(s.Traffic(0, 1), 100))
}

func TestUnion(t *testing.T) {
	assert.Equal(t, "a\nb\nc", string(union([][]byte{[]byte("b\na"), []byte("a")}, "c")))
	assert.Equal(t, "x", string(union(nil, "x")))
	var many [][]byte
	for c := 'a'; c <= 'z'; c++ {
		many = append(many, []byte(string(c)))
	}
	assert.Len(t, strings.Split(string(union(many, "a")), "\n"), 16, "the set size should be capped")
}

func TestWordsWithMarksAndJoiners(t *testing.T) {
	words := []string{"cafe\u0301", "हिन्दी", "می\u200cروم", "ශ්\u200dරී"}
	assert.Equal(t, words, wordPattern.FindAllString(strings.Join(words, "\u200c "), -1))
}
