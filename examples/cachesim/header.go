package main

import (
	"slices"
	"strings"
)

// findHeader returns the index of the first line that has the named column. A title such as "Requests by
// key" or a row can contain the name too, so a later match wins only if it is clearly the better header.
// If the evidence is unclear, that match is returned as the rival. Either index can be -1.
func findHeader(lines []lineShape, column string) (header, rival int) {
	header = -1
	rival = -1
	for i, line := range lines[:min(len(lines), maxPreamble+1)] {
		if _, err := findColumn(line.columns, column); err != nil || continuesTable(lines, i) {
			continue
		}
		role := roleHeader
		if header >= 0 {
			role = match{earlier: lines[header], between: lines[header+1 : i], line: line, below: lines[i+1:]}.role()
		}
		switch {
		case role == roleHeader:
			header = i
			rival = -1
		case role == roleUnclear && rival < 0:
			rival = i
		}
	}
	return header, rival
}

// continuesTable reports whether lines[i] is a row of a table that starts above it.
func continuesTable(lines []lineShape, i int) bool {
	line := lines[i]
	for j, start := range lines[:i] {
		if start.separator != ' ' && start.separator != line.separator && start.acceptsAll(lines[j+1:]) {
			return true // the line's own separator belongs to a list inside a column
		}
	}
	if i == 0 {
		return false
	}
	previous := lines[i-1]
	return line.hasNumbers() && previous.separator == line.separator && previous.accepts(line) && !previous.isPadded()
}

// match is a line that contains the column's name, below an earlier line that is the best header so far.
type match struct {
	earlier, line  lineShape
	between, below []lineShape
}

// lineRole is the part that a match plays in the table.
type lineRole int

const (
	roleRow lineRole = iota
	roleHeader
	roleUnclear
)

// role prefers the earlier line, unless it does not fit the rows or the line is clearly a header.
func (m match) role() lineRole {
	first := m.line.columns[0]
	switch {
	case first != "" && startsWithDigit(first): // an ID, a timestamp or an IP address
		return roleRow
	case !m.line.acceptsMost(m.below):
		return roleRow
	case !m.earlier.acceptsMost(m.below):
		if m.mayOmitColumns() && !m.contrastsWithRows() {
			return roleUnclear
		}
		return roleHeader
	case m.earlier.separator != m.line.separator && !m.earlier.accepts(m.line) && !m.looksLikeRow():
		return roleHeader // the earlier line fits the rows by accident
	case m.earlier.separator == ' ' && m.line.separator != ' ':
		return m.roleBelowWords()
	}
	return m.roleBelowSameShape()
}

// roleBelowWords decides between a title above a delimited table, and a header above keys such as
// "product|item|43". Both lines fit the rows.
func (m match) roleBelowWords() lineRole {
	standsOut := m.contrastsWithRows() || m.startsBlock()
	isTypicalRow := most(m.below, m.line.sharesValue) || m.sharesValueWithRows() && (m.line.hasNumbers() || m.followsRow())
	switch {
	case !standsOut && isTypicalRow:
		return roleRow
	case standsOut && !m.looksLikeRow() && !m.line.hasNumbers():
		return roleHeader
	}
	return roleUnclear
}

// roleBelowSameShape decides between a note that is as wide as the table, and a header. Both lines fit the rows.
func (m match) roleBelowSameShape() lineRole {
	// Notes that resemble rows, such as "Period,May", lie between a title and a blank line.
	endsNotes := m.startsBlock() && m.earlier.line.Number > 1
	repeatsHeader := slices.Equal(m.line.columns, m.earlier.columns) && !m.earlier.looksLikeNote()
	if repeatsHeader || m.followsRow() && !m.startsBlock() || m.line.looksLikeNote() || m.line.hasNumbers() {
		return roleRow
	}

	// A header can also be a comment or end with an unnamed column, so look for a contrast with the rows.
	contrasts := m.contrastsWithRows()
	onlyEarlierIsPadded := m.earlier.isPadded() && !slices.ContainsFunc(m.below, lineShape.isPadded)
	isPaddedTitle := onlyEarlierIsPadded && len(m.earlier.columns) > 2 && strings.Join(m.earlier.columns[1:], "") == ""
	switch {
	case m.followsRow() && !endsNotes: // a blank line could also divide one table
		return roleUnclear
	case contrasts && (endsNotes || m.earlier.looksLikeNote()), isPaddedTitle:
		return roleHeader
	case contrasts || onlyEarlierIsPadded || endsNotes:
		return roleUnclear
	}
	return roleRow
}

// contrastsWithRows reports whether every row has a number, but the line has none.
func (m match) contrastsWithRows() bool {
	return !m.line.hasNumbers() && all(m.below, func(row lineShape) bool {
		row.columns = m.line.columnsOf(row)
		return row.hasNumbers()
	})
}

func (m match) sharesValueWithRows() bool { return slices.ContainsFunc(m.below, m.line.sharesValue) }

// looksLikeRow reports whether the line shares a value with a row or follows one. Notes can resemble rows,
// so following one does not count if the line is also set apart and contrasts with the rows.
func (m match) looksLikeRow() bool {
	return m.sharesValueWithRows() || m.followsRow() && !(m.startsBlock() && m.contrastsWithRows())
}

// followsRow reports whether something that looks like a row lies between the two lines.
func (m match) followsRow() bool {
	return slices.ContainsFunc(m.between, func(s lineShape) bool {
		return m.earlier.accepts(s) && (m.line.accepts(s) || m.line.separator == ' ') && !s.looksLikeNote()
	})
}

// startsBlock reports whether a blank line sets the line apart. In a double-spaced file, the line must
// also contrast with the rows.
func (m match) startsBlock() bool {
	previous := m.earlier
	if len(m.between) > 0 {
		previous = m.between[len(m.between)-1]
	}
	doubleSpaced := len(m.below) > 1 && m.below[0].followsBlank(m.line) && m.below[1].followsBlank(m.below[0])
	return m.line.followsBlank(previous) && (!doubleSpaced || m.contrastsWithRows())
}

// mayOmitColumns reports whether the earlier line could head a space-separated table in which only some
// rows have the last column.
func (m match) mayOmitColumns() bool {
	if m.earlier.separator != ' ' {
		return false
	}
	if m.line.separator != ' ' && !m.looksLikeRow() {
		return false
	}
	return slices.ContainsFunc(m.below, m.earlier.accepts)
}

// guessHeader returns the index of the first line that has the rows' shape, so that the error for an
// unknown column lists the header's names instead of the words in a title.
func guessHeader(lines []lineShape) int {
	for i, line := range lines[:min(len(lines), maxPreamble+1)] {
		last := lines[len(lines)-1]
		if line.separator != ' ' && line.accepts(last) && (!line.isPadded() || last.isPadded()) {
			return i
		}
	}
	return 0
}
