package main

import (
	"slices"
	"strings"

	"github.com/distkit/distkit/examples/internal/input"
)

// strayFinder looks for a title, comment or extra header that is read as part of the table. Such a
// line could also be a valid request, so it causes a warning and is not skipped.
type strayFinder struct {
	header []string   // the table's header, or nil
	sample []tableRow // the first rows after the header
	found  input.Line // the first line that is stray regardless of the other rows, or zero
}

// tableRow is a line and its columns.
type tableRow struct {
	line    input.Line
	columns []string
}

// column returns column i, or "" if the row is shorter.
func (r tableRow) column(i int) string {
	if i >= len(r.columns) {
		return ""
	}
	return r.columns[i]
}

// maxSampledLine is the length in bytes of the longest row to sample. It bounds the sample's memory.
const maxSampledLine = 4096

// addHeader records the line that was taken for the header. If it is a title that a spreadsheet padded
// to the table's width, the real header follows it.
func (s *strayFinder) addHeader(line input.Line, columns []string) {
	s.header = columns
	if len(columns) > 1 && strings.Join(columns[1:], "") == "" {
		s.found = line
	}
}

// addRow records a row that was counted as a request.
func (s *strayFinder) addRow(line input.Line, columns []string) {
	if len(s.sample) < sampleLines && len(line.Text) <= maxSampledLine {
		s.sample = append(s.sample, tableRow{line, columns})
	}
	if s.found.Number == 0 && len(columns) > 1 && slices.Equal(columns, s.header) {
		s.found = line
	}
	s.addLine(line)
}

// addLine records a line that was counted as a request. A key such as #tag is not a comment.
func (s *strayFinder) addLine(line input.Line) {
	if s.found.Number == 0 && strings.HasPrefix(strings.TrimSpace(line.Text), "# ") {
		s.found = line
	}
}

// warning returns an error that names the first stray line, or nil if there is none. A column that was
// selected by name proves that the table starts at the header.
func (s *strayFinder) warning(byName bool) error {
	line := s.found
	if !byName && s.hasPreamble() && (line.Number == 0 || s.sample[0].line.Number < line.Number) {
		line = s.sample[0].line
	}
	if line.Number == 0 {
		return nil
	}
	return line.Errorf("line %.60q looks like a title, comment or extra header, so the request count may be too high; "+
		"remove such lines, and select a header's column by name", line.Text)
}

// hasPreamble reports whether the first rows differ from all later ones: they start with #, have no
// digits, or have no number in any of the columns that are otherwise numeric.
func (s *strayFinder) hasPreamble() bool {
	if len(s.sample) == 0 {
		return false
	}
	startsWithHash := func(r tableRow) bool { return strings.HasPrefix(r.columns[0], "#") }
	hasNoDigits := func(r tableRow) bool { return !strings.ContainsAny(r.line.Text, "0123456789") }
	if s.onlyAtStart(startsWithHash) || s.onlyAtStart(hasNoDigits) {
		return true
	}
	isNumeric := func(column string) bool { return column != "" && startsWithDigit(column) }
	last := s.sample[len(s.sample)-1]
	hasNoNumbers := func(r tableRow) bool {
		for i, column := range last.columns {
			if isNumeric(column) && isNumeric(r.column(i)) {
				return false
			}
		}
		return true
	}
	return s.onlyAtStart(hasNoNumbers)
}

// onlyAtStart reports whether the sample consists of some rows that match, followed by some that do not.
func (s *strayFinder) onlyAtStart(match func(tableRow) bool) bool {
	end := slices.IndexFunc(s.sample, func(r tableRow) bool { return !match(r) })
	return end > 0 && !slices.ContainsFunc(s.sample[end:], match)
}
