package compat

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
)

// subject is a serialized value under test. Each release records the value's encoding and the
// results of querying it. Every later version must decode that encoding and return the same
// results.
type subject struct {
	name  string // file path within a release directory, without the extension
	write func(t *testing.T) []byte
	query func(t *testing.T, encoded []byte, out *queryResults)
	// unstableBytes disables the byte-for-byte comparison. It is set if the encoding is not
	// deterministic, or if it has changed in a way that the latest release can still decode.
	unstableBytes bool
}

// subjects returns all subjects. Each must run in a synctest bubble, so that the clock always
// starts at the same time.
func subjects() []subject {
	return slices.Concat(bloomSubjects(), cmsSubjects(), topKWindowSubjects(), hllSubjects(), lruSubjects(),
		ratelimitSubjects(), quotaSubjects(), ringSubjects(), presetSubjects(), merkleSubjects(), merkleFileSubjects(),
		proofSubjects(), vclockSubjects(), quorumSubjects())
}

// queryResults accumulates the results of querying a value, one labeled line per query.
type queryResults struct{ strings.Builder }

func (out *queryResults) add(label string, values ...any) {
	out.WriteString(label + ":")
	for _, v := range values {
		if f, ok := v.(float64); ok {
			v = strconv.FormatFloat(f, 'g', 9, 64) // the last digits vary by CPU architecture
		}
		fmt.Fprintf(out, " %v", v)
	}
	out.WriteByte('\n')
}

// members records the membership of the first 100 test keys as a string of 0s and 1s.
func (out *queryResults) members(label string, contains func(key string) bool) {
	found := make([]byte, 100)
	for i := range found {
		found[i] = '0'
		if contains(key(i)) {
			found[i] = '1'
		}
	}
	out.add(label, string(found))
}

// start is the initial time in a synctest bubble.
var start = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

var secret = testkit.Secret([16]byte{0xd1, 0x57, 0x4b, 0x17, 15: 0x01})

func key(i int) string { return "key" + strconv.Itoa(i) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
