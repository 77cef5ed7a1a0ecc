package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/distkit/distkit/examples/internal/cli"
)

// w3cLog is the state of a trace in the W3C Extended Log File Format, which IIS and CloudFront write.
// Its #Fields directive names the columns. Directives recur when a server restarts or logs are
// concatenated, and the columns can change each time.
type w3cLog struct {
	detected bool     // a standard directive has been read
	fields   []string // from the latest #Fields directive; nil before the first
	commas   bool     // columns are separated by commas instead of tabs or spaces
	key      int      // index of the key in fields
}

var (
	standardDirective = regexp.MustCompile(`^#(Version|Fields|Software|Start-Date|End-Date|Date|Remark):\s`)
	anyDirective      = regexp.MustCompile(`^#[\w-]+:`)
)

// isDirective reports whether line is a directive. Nonstandard ones are recognized only after a
// standard one, so that keys in other tables can start with #.
func (w *w3cLog) isDirective(line string) bool {
	if !strings.HasPrefix(line, "#") {
		return false
	}
	w.detected = w.detected || standardDirective.MatchString(line)
	return w.detected && anyDirective.MatchString(line)
}

// readDirective applies a #Fields directive and ignores all others. The first one resolves column, the
// value of -column, to a field name. Later ones must list the same name, in any position.
func (w *w3cLog) readDirective(line, column string) (err error) {
	list, ok := strings.CutPrefix(line, "#Fields:")
	if !ok {
		return nil
	}
	w.commas = strings.Contains(list, ",")
	fields := strings.Fields(strings.ReplaceAll(list, ",", " "))
	if w.fields == nil {
		w.fields = fields
		w.key, err = findColumn(fields, column)
		return err
	}
	name := w.keyName()
	w.fields = fields
	w.key = slices.IndexFunc(fields, func(field string) bool { return strings.EqualFold(field, name) })
	if w.key < 0 {
		return fmt.Errorf("#Fields line does not list %q", name)
	}
	return nil
}

func (w *w3cLog) keyName() string { return w.fields[w.key] }

// keyOf returns the key in a row.
func (w *w3cLog) keyOf(line string) (key string, err error) {
	var row []string
	switch {
	case w.commas:
		row, err = split(line, ',')
	case strings.Contains(line, "\t"): // CloudFront uses tabs in rows, but spaces in #Fields
		row = strings.Split(line, "\t")
	default:
		row = strings.Fields(line)
	}
	switch {
	case err != nil:
		return "", err
	case len(row) != len(w.fields):
		return "", fmt.Errorf("line %.60q has %s, want %d like the #Fields line", line, cli.Count(len(row), "column"), len(w.fields))
	case row[w.key] == "":
		return "", fmt.Errorf("line %.60q has no key in column %s", line, w.keyName())
	}
	return row[w.key], nil
}
