package main

import (
	"slices"
	"strings"

	"github.com/distkit/distkit/examples/internal/input"
)

// lineShape is a line that is split as if it were the header.
type lineShape struct {
	tableRow
	separator rune
}

func (t *trace) shapeOf(line input.Line) lineShape {
	separator := t.headerSeparator(line.Text)
	columns, _ := split(strings.TrimLeft(line.Text, "# "), separator) // a line with a misplaced quote has no columns
	return lineShape{tableRow{line, columns}, separator}
}

// columnsOf splits row with s's separator. The row's own can belong to a list inside a column.
func (s lineShape) columnsOf(row lineShape) []string {
	columns, _ := split(row.line.Text, s.separator)
	return columns
}

// accepts reports whether row could belong to a table whose header is s. A space-separated row may
// end with free text.
func (s lineShape) accepts(row lineShape) bool {
	extra := len(s.columnsOf(row)) - len(s.columns)
	if s.separator == ' ' {
		return extra >= 0 && row.separator != '\t'
	}
	return extra == 0
}

func (s lineShape) acceptsAll(rows []lineShape) bool { return all(rows, s.accepts) }

func (s lineShape) acceptsMost(rows []lineShape) bool { return most(rows, s.accepts) }

// sharesValue reports whether s and row have the same value in some column, which is rare for a header.
func (s lineShape) sharesValue(row lineShape) bool {
	for i, value := range s.columnsOf(row) {
		if value != "" && value == s.column(i) {
			return true
		}
	}
	return false
}

// isPadded reports whether the last column is empty, as in a note that a spreadsheet extended to the
// table's width.
func (s lineShape) isPadded() bool { return len(s.columns) > 1 && s.columns[len(s.columns)-1] == "" }

func (s lineShape) looksLikeNote() bool { return s.isPadded() || strings.HasPrefix(s.line.Text, "#") }

func (s lineShape) hasNumbers() bool {
	return slices.ContainsFunc(s.columns, func(column string) bool { return column != "" && startsWithDigit(column) })
}

// followsBlank reports whether there is a blank line between previous and s.
func (s lineShape) followsBlank(previous lineShape) bool {
	return s.line.Number > previous.line.Number+1
}

func all(lines []lineShape, f func(lineShape) bool) bool {
	return !slices.ContainsFunc(lines, func(s lineShape) bool { return !f(s) })
}

func most(lines []lineShape, f func(lineShape) bool) bool {
	matches := 0
	for _, line := range lines {
		if f(line) {
			matches++
		}
	}
	return 2*matches > len(lines)
}
