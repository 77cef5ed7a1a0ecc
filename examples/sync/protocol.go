package main

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net"
	"path"
	"slices"
	"strconv"

	"github.com/distkit/distkit/examples/internal/cli"
	"github.com/distkit/distkit/merkle"
)

// serve helps a client to find the differences, and then sends the files that it requests. Last
// come the modes of these files, of their folders and of the entries that are not copied.
func serve(conn io.ReadWriter, folder string) error {
	d, err := open(folder)
	if err != nil {
		return err
	}
	defer d.Close()
	s, err := d.tree.Respond()
	if err != nil {
		return err
	}
	if _, err := merkle.SyncAll(conn, s); err != nil {
		return err
	}

	var wanted []uint64
	if err := gob.NewDecoder(conn).Decode(&wanted); err != nil {
		return err
	}

	answer := rows{}
	about := modes{}
	for _, h := range wanted {
		answer[h] = d.files[h]
		for name := range d.files[h] {
			for ; name != "."; name = path.Dir(name) {
				about[name] = d.modes[name]
			}
		}
	}
	for name, mode := range d.modes {
		if special(mode) {
			about[name] = mode
		}
	}
	e := gob.NewEncoder(conn)
	return errors.Join(e.Encode(answer), e.Encode(about))
}

// pull finds the files that differ, fetches them and writes them.
func pull(address, folder string, out io.Writer) error {
	d, err := open(folder)
	if err != nil {
		return err
	}
	defer d.Close()
	s, err := d.tree.Initiate()
	if err != nil {
		return err
	}
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()

	var wanted []uint64
	for diff, err := range merkle.Diffs(conn, s) {
		if err != nil {
			return err
		}
		wanted = append(wanted, diff.Hash)
	}
	stats := s.Stats()
	fmt.Fprintf(out, "%s here: %s (%d bytes total) found %s\n",
		cli.Count(d.tree.Len(), "file"), cli.Count(stats.Messages, "message"), stats.BytesIn+stats.BytesOut, cli.Count(stats.Diffs, "difference"))

	theirs := rows{}
	about := modes{}
	answer := gob.NewDecoder(conn)
	if err := errors.Join(gob.NewEncoder(conn).Encode(wanted), answer.Decode(&theirs)); err != nil {
		return err
	}
	// A server of an earlier release sends no modes.
	if err := answer.Decode(&about); err != nil && err != io.EOF {
		return err
	}

	var lines []string
	var failed error
	for _, h := range wanted {
		for name, data := range theirs[h] {
			if err := d.write(name, data, about); err != nil {
				failed = errors.Join(failed, fmt.Errorf("%s was not copied: %w", show(name), err))
				continue
			}
			lines = append(lines, fmt.Sprintf("copied    %s, %s", show(name), cli.Count(len(data), "byte")))
		}
		for name := range d.files[h] {
			if _, ok := theirs[h][name]; !ok {
				lines = append(lines, "only here "+show(name))
			}
		}
	}
	for side, entries := range map[string]modes{"here": d.modes, "there": about} {
		for name, mode := range entries {
			if special(mode) {
				lines = append(lines, fmt.Sprintf("skipped   %s, %s %s", show(name), kind(mode), side))
			}
		}
	}
	slices.Sort(lines)
	for _, line := range lines {
		fmt.Fprintln(out, " ", line)
	}
	return failed
}

// show returns a name for the terminal, in quotes if it is not printable.
func show(name string) string {
	if quoted := strconv.Quote(name); quoted != `"`+name+`"` {
		return quoted
	}
	return name
}
