package main

import (
	"bufio"
	"io"
)

// lineWriter buffers output but never splits a line across writes, so that a program that is
// interrupted between writes leaves only complete lines. Each Write must be one complete line.
type lineWriter struct{ buffer *bufio.Writer }

func newLineWriter(out io.Writer) lineWriter { return lineWriter{bufio.NewWriter(out)} }

func (w lineWriter) Write(line []byte) (int, error) {
	if len(line) > w.buffer.Available() {
		if err := w.Flush(); err != nil {
			return 0, err
		}
	}
	return w.buffer.Write(line)
}

// Flush writes the buffered lines. After an error, every later Write and Flush returns it.
func (w lineWriter) Flush() error { return w.buffer.Flush() }
