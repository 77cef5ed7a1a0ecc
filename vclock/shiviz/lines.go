package shiviz

import (
	"bufio"
	"errors"
	"io"
	"strings"
)

// maxLine is the maximum line length in bytes. It fits a 64 KiB clock even if every byte is
// escaped.
const maxLine = 1 << 20

// lineReader reads a log one line at a time. It is used by both Parse and ParseExecutions.
type lineReader struct {
	r      *bufio.Reader
	n      int // lines read
	events int // events read
}

func newLineReader(r io.Reader) *lineReader { return &lineReader{r: bufio.NewReader(r)} }

// next returns the next line without its line ending, or io.EOF at the end of the log.
func (l *lineReader) next() (string, error) {
	line, err := l.raw()
	return strings.TrimSuffix(line, "\n"), err
}

// all returns the rest of the log, with CRLF converted to LF.
func (l *lineReader) all() (string, error) {
	var text strings.Builder
	for {
		line, err := l.raw()
		if err == io.EOF {
			return text.String(), nil
		} else if err != nil {
			return "", err
		}
		text.WriteString(line)
	}
}

// raw returns the next line including its line ending, if any, with CRLF converted to LF. On the
// first line, it strips a UTF-8 byte order mark and rejects UTF-16 and gzip files.
func (l *lineReader) raw() (string, error) {
	var data []byte
	err := bufio.ErrBufferFull
	for errors.Is(err, bufio.ErrBufferFull) && len(data) <= maxLine {
		var part []byte
		part, err = l.r.ReadSlice('\n')
		data = append(data, part...)
	}
	if len(data) <= maxLine && err != nil && (err != io.EOF || len(data) == 0) {
		return "", err
	}
	line := string(data)
	l.n++
	switch {
	case len(line) > maxLine:
		return "", l.corrupt("want lines of at most %d bytes", maxLine)
	case l.n > 1: // the remaining cases apply only to the first line
	case strings.HasPrefix(line, "\xff\xfe"), strings.HasPrefix(line, "\xfe\xff"):
		return "", l.corrupt("the log is UTF-16, want UTF-8")
	case strings.HasPrefix(line, "\x1f\x8b"):
		return "", l.corrupt("log is gzip-compressed; decompress it first")
	default:
		line = strings.TrimPrefix(line, "\ufeff")
	}
	if text, ok := strings.CutSuffix(line, "\r\n"); ok {
		return text + "\n", nil
	}
	return line, nil
}
