package lru

import (
	"bufio"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Traces is the directory of recorded traces, or "" to skip them. README.md lists their sources and
// formats.
var Traces = os.Getenv("DISTKIT_LRU_TRACES")

// openTrace opens a file in the Traces directory and returns it with a decompressing reader.
func openTrace(name string) (io.ReadCloser, *bufio.Reader, error) {
	f, err := os.Open(filepath.Join(Traces, name))
	if err != nil {
		return nil, nil, err
	}
	z, err := gzip.NewReader(f)
	if err != nil {
		f.Close()
		return nil, nil, fmt.Errorf("%s: %w", name, err)
	}
	return f, bufio.NewReader(z), nil
}

// oltp reads the OLTP trace. Each line has the form "first count ignored number" and represents
// requests for count consecutive blocks.
func oltp() (keys []uint64, err error) {
	f, in, err := openTrace("oltp.gz")
	if err != nil {
		return nil, err
	}
	defer f.Close()
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) != 4 {
			return nil, fmt.Errorf("oltp.gz: line %q does not have four fields", lines.Text())
		}
		first, err := strconv.ParseUint(fields[0], 10, 64)
		count, err2 := strconv.ParseUint(fields[1], 10, 64)
		if err := errors.Join(err, err2); err != nil {
			return nil, fmt.Errorf("oltp.gz: %w", err)
		}
		for i := range count {
			keys = append(keys, first+i)
		}
	}
	return keys, lines.Err()
}

// binaryTrace returns a function that reads a trace of big-endian integers, each size bytes long.
func binaryTrace(name string, size int) func() ([]uint64, error) {
	return func() (keys []uint64, err error) {
		f, in, err := openTrace(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		var b [8]byte
		for {
			switch _, err := io.ReadFull(in, b[8-size:]); {
			case errors.Is(err, io.EOF):
				return keys, nil
			case err != nil:
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			keys = append(keys, binary.BigEndian.Uint64(b[:]))
		}
	}
}

var (
	w106  = binaryTrace("w106.gz", 4)
	corda = binaryTrace("corda-vault.gz", 8)
)

// trace is a recorded workload that has not been read yet.
type trace struct {
	name string
	read func() ([]uint64, error)
}

// allTraces lists the recorded traces. Adaptive was tuned on the first three.
func allTraces() []trace {
	traces := []trace{{"oltp", oltp}, {"w106", w106}, {"corda", corda}}
	for _, name := range []string{
		"web07", "web12", "orm-busy", "orm-night", "scarab", "cloudphysics",
		"sprite", "multi1", "multi2", "multi3", "glimpse", "cpp", "postgres",
	} {
		traces = append(traces, trace{name, binaryTrace(name+".gz", 4)})
	}
	return traces
}
