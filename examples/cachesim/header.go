package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/distkit/distkit/examples/internal/cli"
	"github.com/distkit/distkit/examples/internal/input"
)

const (
	maxPreamble = 20              // nonblank lines above a table's header
	headLines   = 3 * maxPreamble // lines that determine the layout; rows must outnumber the preamble
)

// layoutByName finds the header, which is the line that has the column's name and as many columns as
// most of the lines below it. It returns the header's index in head, and fails if two lines qualify.
func layoutByName(head []input.Line, column, candidates string) (table layout, at int, err error) {
	at = -1
	for i, line := range head[:min(len(head), maxPreamble+1)] {
		l, err := layoutOf(line, column, detectSeparator(head[i:i+1], candidates))
		// A row often starts with an ID, a timestamp or an IP address, and its key can equal the column's name.
		isRow := i > 0 && startsWithDigit(line.Text) && (at < 0 || l.key == table.key && l.separator == table.separator)
		if err != nil || isRow || !most(head[i+1:], l.fits) {
			continue
		}
		switch {
		case at < 0, !table.fits(line), isNote(head[at], table, l, head[i+1:]):
			table = l
			at = i
		case !slices.Equal(l.header, table.header):
			return table, at, line.Errorf("line %.60q could be the header instead of line %d: remove the title, or select the column by number",
				line.Text, head[at].Number)
		}
	}
	if at >= 0 {
		// Any line fits a single column, so a one-word title can pass for the header of a table that lacks the name.
		if table.width == 1 && most(head[at+1:], isCSVRow) {
			return table, at, head[at].Errorf("line %.60q has 1 column, but most lines below it have more: "+
				"if it is a title, select another column, or else remove it and use -format keys", head[at].Text)
		}
		return table, at, nil
	}

	// Use the table's first line, so that the error lists column names instead of a title's words.
	if last := head[len(head)-1]; isJSON(last.Text) {
		return table, at, last.Errorf("%w", errJSON)
	}
	separator := detectSeparator(head, candidates)
	at = firstOfTable(head, separator)
	if table, err = layoutOf(head[at], column, separator); err != nil {
		if at > 0 && separator != ' ' {
			if above, err := layoutOf(head[at-1], column, separator); err == nil && above.width != table.width {
				return table, at, head[at].Errorf("line %.60q has %s, want %d like line %d",
					head[at].Text, cli.Count(table.width, "column"), above.width, head[at-1].Number)
			}
		}
		return table, at, fmt.Errorf("%w; at most %d lines may precede the header", err, maxPreamble)
	}
	if at > maxPreamble || at > 0 && startsWithDigit(head[at].Text) {
		return table, at, head[at].Errorf("line %.60q is not clearly the header: remove the lines above it", head[at].Text)
	}
	return table, at, nil
}

// isCSVRow reports whether line has several columns. It ignores pipes and spaces, which are common in keys.
func isCSVRow(line input.Line) bool {
	return !strings.ContainsRune(" |", detectSeparator([]input.Line{line}, separators))
}

// isNote reports whether line, which would work as the header of table, is a comment or a sentence
// above the header of later.
func isNote(line input.Line, table, later layout, rows []input.Line) bool {
	names := strings.Join(later.header, " ")
	contrasts := !hasDigits(names) && allHaveDigits(rows)
	if isComment(line) {
		return contrasts || strings.HasSuffix(strings.Join(table.header, " "), names)
	}
	return contrasts && table.separator == ' ' && later.separator != ' '
}

// layoutByNumber returns the layout of most lines in head, and the index of the last line above the
// rows, or -1. Without a name to look for, it takes a first line that has no digits for the header.
func layoutByNumber(head []input.Line, column, candidates string) (table layout, at int, err error) {
	separator := detectSeparator(slices.DeleteFunc(slices.Clone(head), isComment), candidates)
	at = firstOfTable(head, separator)
	if at+2 < len(head) && !hasDigits(head[at+1].Text) && allHaveDigits(head[at+2:]) {
		at++ // skip a title that is as wide as the table
	}
	if separator == ' ' { // skip titles that are too short to have the column
		at += max(0, slices.IndexFunc(head[at:], func(line input.Line) bool {
			_, err := findColumn(strings.Fields(line.Text), column)
			return err == nil
		}))
	}
	if isJSON(head[at].Text) {
		return table, at, head[at].Errorf("%w", errJSON)
	}
	table, err = layoutOf(head[at], column, separator)
	table.ragged = separator == ' '
	// Below a comment, which may be the header, a line without digits must stand out from the rows.
	if hasDigits(head[at].Text) || at > 0 && isComment(head[at-1]) && !allHaveDigits(head[at+1:]) {
		table.header = nil
		at--
	}
	return table, at, err
}

// layoutOf returns the layout of a table whose header, which may be commented out, is line.
func layoutOf(line input.Line, column string, separator rune) (l layout, err error) {
	l.separator = separator
	if l.header, err = split(strings.TrimPrefix(line.Text, "#"), separator); err == nil {
		l.width = len(l.header)
		l.key, err = findColumn(l.header, column)
	}
	if err != nil {
		return l, line.Errorf("%w", err)
	}
	return l, nil
}

// detectSeparator returns the candidate that splits the most lines into equally many columns, or a
// space if none does so for half of them. On a tie, more columns win.
func detectSeparator(lines []input.Line, candidates string) rune {
	separator := ' '
	bestWidth, bestCount := 1, (len(lines)+1)/2
	for _, r := range candidates {
		width, count := commonWidth(lines, r)
		if count > bestCount || count == bestCount && width > bestWidth {
			separator = r
			bestWidth, bestCount = width, count
		}
	}
	return separator
}

// commonWidth returns the most common number of columns above 1, and how many lines have it.
func commonWidth(lines []input.Line, separator rune) (width, count int) {
	counts := map[int]int{}
	for _, line := range lines {
		if row, _ := split(line.Text, separator); len(row) > 1 {
			counts[len(row)]++
			if counts[len(row)] >= count {
				width, count = len(row), counts[len(row)]
			}
		}
	}
	return width, count
}

// firstOfTable returns the index of the first line that is shaped like a row.
func firstOfTable(head []input.Line, separator rune) int {
	l := layout{separator: separator, ragged: separator == ' '}
	l.width, _ = commonWidth(head, separator)
	return max(0, slices.IndexFunc(head, func(line input.Line) bool { return !isComment(line) && l.fits(line) }))
}

func most(lines []input.Line, match func(input.Line) bool) bool {
	matches := 0
	for _, line := range lines {
		if match(line) {
			matches++
		}
	}
	return 2*matches > len(lines)
}

func hasDigits(s string) bool { return strings.ContainsAny(s, "0123456789") }

func allHaveDigits(lines []input.Line) bool {
	return !slices.ContainsFunc(lines, func(line input.Line) bool { return !hasDigits(line.Text) })
}
