package merkle_test

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLargeInputs(t *testing.T)      { testkit.TestLargeInputs(t, largeInputs) }
func BenchmarkLargeInputs(b *testing.B) { testkit.BenchmarkLargeInputs(b, largeInputs) }

var largeInputs = []testkit.LargeInput{
	largeRequest("zeros", func(n int) []byte { return append(requestHeader(0), make([]byte, 100*n)...) }),
	largeRequest("ranges", func(n int) []byte { return appendQuery(requestHeader(n), 0, math.MaxUint64) }),
	largeRequest("ranges and disjoint queries", func(n int) []byte {
		request := requestHeader(n)
		for i := range uint64(n) {
			request = appendQuery(request, 2*i, 2*i+1)
		}
		return request
	}),
	largeRequest("ranges and overlapping queries", func(n int) []byte {
		return append(requestHeader(n), slices.Repeat(appendQuery(nil, 0, math.MaxUint64), n)...)
	}),
	largeResponses("list of entries", 1000, func(n int) [][]byte {
		part := append(appendPartHeader(nil, math.MaxUint64, uint64(n)), 0)
		for i := range uint64(n) {
			part = appendPair(part, i, 1)
		}
		return [][]byte{part}
	}),
	largeResponses("parts that stay unresolved", 20, splittingResponses),
	{Name: "items that never match their tag", N: 50, Prepare: unmatchedItems},
}

func appendPair(b []byte, x, y uint64) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, x), y)
}

// requestHeader starts a request whose domain is the first n even positions, or the whole ring if
// n is 0.
func requestHeader(n int) []byte {
	ranges := make([]merkle.Range, max(n, 1))
	for i := range uint64(n) {
		ranges[i] = merkle.Range{Start: 2*i - 1, End: 2 * i}
	}
	s := must(must(merkle.NewTree()).Initiate(merkle.WithRanges(ranges...), merkle.WithMaxMessage(1<<20)))
	s.SetSalt([8]byte{})
	opening := mustNext(s.Next(nil, nil))
	return append([]byte{2}, opening[1:len(opening)-16]...) // change the kind and drop the tag
}

// appendQuery appends a query for the first cell of a span, in one part.
func appendQuery(b []byte, first, last uint64) []byte {
	return append(appendPair(b, first, last), 0, 1, 1)
}

func largeRequest(name string, build func(n int) []byte) testkit.LargeInput {
	return testkit.LargeInput{Name: name, N: 200, Prepare: func(t testing.TB, n int) (int, func() error) {
		responder := must(keyedTree(t, 100).Respond(merkle.WithMaxMessage(1 << 20)))
		request := build(n)
		return len(request), func() error {
			_, _, err := responder.Next(nil, request)
			return err
		}
	}}
}

// appendPartHeader appends the last position of a part, its number of entries and a wrong tag.
func appendPartHeader(b []byte, last, entries uint64) []byte {
	b = binary.LittleEndian.AppendUint64(b, last)
	b = binary.AppendUvarint(b, entries)
	return binary.LittleEndian.AppendUint64(b, 0)
}

// splittingResponses returns the parts of n responses. Each one splits the initiator's first query
// into parts that cannot be decoded, so that its queue keeps growing.
func splittingResponses(n int) [][]byte {
	const parts = 25
	appendPart := func(b []byte, last uint64) []byte {
		b = append(appendPartHeader(b, last, 1<<40), 1)
		b = append(b, make([]byte, 20)...)
		return binary.AppendUvarint(b, 1<<20) // a cell count that suggests many differences
	}
	last := uint64(math.MaxUint64)
	responses := [][]byte{append(appendPart(nil, last), make([]byte, 63)...)}
	for len(responses) < n {
		last -= parts - 1
		var response []byte
		for i := range uint64(parts) {
			response = appendPart(response, last+i)
		}
		responses = append(responses, response)
	}
	return responses
}

// largeResponses passes responses with the given parts to an initiator. All but the last must be
// accepted.
func largeResponses(name string, n int, build func(n int) [][]byte) testkit.LargeInput {
	return testkit.LargeInput{Name: name, N: n, Limited: true, Prepare: func(t testing.TB, n int) (size int, process func() error) {
		initiator := must(newTree(t).Initiate(merkle.WithMaxMessage(1 << 20)))
		opening := mustNext(initiator.Next(nil, nil))
		var responses [][]byte
		for _, parts := range build(n) {
			response := slices.Concat([]byte{4}, opening[1:5], []byte{1}, parts) // asks for requests of up to 1 KiB
			responses = append(responses, response)
			size += len(response)
		}
		return size, func() (err error) {
			for _, response := range responses {
				require.NoError(t, err)
				_, _, err = initiator.Next(nil, response)
			}
			return err
		}
	}}
}

// unmatchedItems passes n responses to an initiator. Whenever the initiator restarts its sketch, the
// responder has a few more entries to decode, but its tag is always wrong.
func unmatchedItems(t testing.TB, n int) (size int, process func() error) {
	const claimed = 1 << 61 // a large entry count raises the session's message limit
	initiate := func() (*merkle.Session, []byte) {
		s := must(newTree(t).Initiate())
		s.SetSalt([8]byte{})
		return s, mustNext(s.Next(nil, nil))
	}

	// Record the responses to one initiator, and replay them to another.
	recorder, opening := initiate()
	entries := newTree(t)
	var responses [][]byte
	from, to := 0, 16
	for range n {
		for i := 0; from == 0 && i < 20; i++ {
			entries.PutString(strconv.Itoa(entries.Len()), nil)
		}
		response := appendPartHeader(slices.Concat([]byte{4}, opening[1:5], []byte{64}), math.MaxUint64, claimed)
		response = append(response, byte(to-from))
		for i, c := range entries.Cells() {
			if from <= i && i < to {
				response = binary.LittleEndian.AppendUint32(appendPair(response, c.Hash, c.Version), c.Check)
			}
			if from <= i && i < to || len(responses) == 0 {
				response = binary.AppendVarint(response, int64(c.Count-int32(uint64(2*claimed)/uint64(i+2))))
			}
		}
		responses = append(responses, response)
		size += len(response)
		query := mustNext(recorder.Next(nil, response))[len(opening)-16:]
		from, to = int(query[16]), int(query[17])
	}

	initiator, _ := initiate()
	return size, func() error {
		for _, response := range responses {
			mustNext(initiator.Next(nil, response))
		}
		return nil
	}
}

// A responder stops at the first query that does not lie after the previous one, so a request costs
// at most one pass over its ranges.
func TestOverlappingQueries(t *testing.T) {
	responder := must(keyedTree(t, 100).Respond())
	first := slices.Clip(appendQuery(requestHeader(0), 10, 20))
	want := mustNext(responder.Next(nil, first))
	for name, span := range map[string][2]uint64{
		"same span":       {10, 20},
		"shared position": {20, 30},
		"earlier span":    {0, 5},
	} {
		request := appendQuery(appendQuery(first, span[0], span[1]), 40, 50)
		assert.Equal(t, want, mustNext(responder.Next(nil, request)), name)
	}
	adjacent := mustNext(responder.Next(nil, appendQuery(first, 21, 30)))
	assert.Greater(t, len(adjacent), len(want), "an adjacent span must be answered")
}
