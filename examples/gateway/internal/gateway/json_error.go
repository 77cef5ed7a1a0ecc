package gateway

// This file adds line numbers to JSON errors in the rules file.

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

const jsonSpace = " \t\r\n"

// locateDecodeError adds the line number to an error from decoding text, if its position is known.
func locateDecodeError(text []byte, err error) error {
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return atLine(text, int(syntax.Offset)-1, err)
	}
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return atLine(text, int(mismatch.Offset)-1, err)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return locateEndError(text, len(bytes.TrimRight(text, jsonSpace)), err)
	}
	return err
}

// locateEndError is like atLine for an error about how text ends, which needs no line number if
// text has no line ending.
func locateEndError(text []byte, offset int, err error) error {
	if !bytes.ContainsAny(text, "\r\n") {
		return err
	}
	return atLine(text, offset, err)
}

// atLine prefixes err with the number of the line that contains text[offset]. Lines may end in LF,
// CRLF or CR.
func atLine(text []byte, offset int, err error) error {
	before := text[:min(max(offset, 0), len(text))]
	count := func(ending string) int { return bytes.Count(before, []byte(ending)) }
	return fmt.Errorf("line %d: %w", 1+count("\n")+count("\r")-count("\r\n"), err)
}
