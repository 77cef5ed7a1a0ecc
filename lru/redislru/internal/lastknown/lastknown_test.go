package lastknown

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

const noRecord = "no record"

func recall(t *Table, key string) string {
	if data, _, ok := t.Recall(key); ok {
		return data
	}
	return noRecord
}

func finish(op Op, data string) {
	op.Left(data)
	op.End()
}

func TestOverlappingOperations(t *testing.T) {
	table := New(10, false, time.Hour)
	for _, firstEndsFirst := range []bool{false, true} {
		finish(table.BeginWrite("k"), "old")
		a, b := table.BeginWrite("k"), table.BeginWrite("k")
		if !firstEndsFirst {
			a, b = b, a
		}
		finish(a, "")
		finish(b, "new")
		assert.Equal(t, noRecord, recall(table, "k"), "either write may have won")
	}

	before := table.BeginRead("k")
	write := table.BeginWrite("k")
	during := table.BeginRead("k")
	finish(write, "new")
	finish(before, "")
	finish(during, "")
	assert.Equal(t, "new", recall(table, "k"), "the reads may predate the write")
	assert.Empty(t, table.active)
}

func TestLaterReads(t *testing.T) {
	for want, test := range map[string]struct {
		recorded string
		read     func(Op)
	}{
		"equal":               {"equal", func(op Op) { op.Found([]byte("equal")) }},
		"renewed":             {"renewed", Op.Exists},
		noRecord:              {"old", func(op Op) { op.Found([]byte("new")) }},
		noRecord + ", empty":  {"", func(op Op) { op.Found(nil) }},
		noRecord + ", exists": {"", Op.Exists},
	} {
		table := New(10, false, time.Hour)
		finish(table.BeginWrite("k"), test.recorded)
		test.read(table.BeginRead("k"))
		want, _, _ = strings.Cut(want, ",")
		assert.Equal(t, want, recall(table, "k"))
	}
}

func TestCapacity(t *testing.T) {
	table := New(10, false, time.Hour)
	finish(table.BeginWrite("written"), "on")
	for i := range 100 {
		finish(table.BeginRead(strconv.Itoa(i)), "")
	}
	assert.Len(t, table.records, 11)
	assert.Equal(t, "on", recall(table, "written"))
	assert.Empty(t, recall(table, "90"))
	assert.Equal(t, noRecord, recall(table, "89"))

	weighted := New(1_000_000, true, time.Hour)
	for i := range 100 {
		finish(weighted.BeginWrite(strconv.Itoa(i)), strings.Repeat("x", 100_000))
	}
	finish(weighted.BeginWrite("99"), strings.Repeat("x", 1_000_000))
	assert.Len(t, weighted.records, 8, "an oversized value should only remove its key's record")
}

func TestMaxAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := New(10, false, time.Hour)
		finish(table.BeginWrite("k"), "on")
		time.Sleep(time.Hour - 1)
		for _, want := range []bool{true, false} {
			_, first, ok := table.Recall("k")
			assert.True(t, ok)
			assert.Equal(t, want, first)
		}
		time.Sleep(time.Nanosecond)
		assert.Equal(t, noRecord, recall(table, "k"))
		finish(table.BeginWrite("other"), "on")
		assert.Len(t, table.records, 1)
	})
}

func TestNilTable(t *testing.T) {
	var table *Table
	finish(table.BeginWrite("k"), "on")
	assert.Equal(t, noRecord, recall(table, "k"))
}
