package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"time"

	"github.com/distkit/distkit/merkle/tlog"
	"golang.org/x/mod/sumdb/note"
)

// client reads a published log. It trusts only the log's public key, not the server.
type client struct {
	address string // ends with a slash
	key     note.Verifier
}

var httpClient = http.Client{Timeout: time.Minute}

// maxFileSize is the size of the largest possible log file: a bundle of 256 maximum-size entries.
const maxFileSize = tlog.TileWidth * (tlog.MaxEntrySize + 2)

// read fetches one of the log's files.
func (c *client) read(path string) ([]byte, error) {
	response, err := httpClient.Get(c.address + path)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return io.ReadAll(io.LimitReader(response.Body, maxFileSize))
	case http.StatusNotFound:
		return nil, fmt.Errorf("%s%s: %w", c.address, path, fs.ErrNotExist)
	}
	return nil, fmt.Errorf("%s%s: %.100s", c.address, path, response.Status)
}

// open fetches and verifies the latest checkpoint. It returns a reader for the log at that
// checkpoint, along with the signed checkpoint itself.
func (c *client) open() (tiles *tlog.Tiles, signed []byte, err error) {
	signed, err = c.read("checkpoint")
	if err != nil {
		return nil, nil, err
	}
	head, err := openCheckpoint(signed, c.key)
	if err != nil {
		return nil, nil, err
	}
	tiles, err = tlog.OpenTiles(head.Size, head.Root, c.read)
	return tiles, signed, err
}

// monitor calls visit for each entry added since the checkpoint stored in knownFile, and then saves
// the latest checkpoint there. If the file does not exist, it visits all entries.
func (c *client) monitor(knownFile string, visit func(index uint64, entry []byte) error) error {
	var seen tlog.Checkpoint
	old, err := os.ReadFile(knownFile)
	if err == nil {
		seen, err = openCheckpoint(old, c.key)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	tiles, latest, err := c.open()
	if err != nil {
		return err
	}
	if tiles.Size() < seen.Size {
		return fmt.Errorf("the log has %d entries, but had %d before: it is an old copy, or was rolled back", tiles.Size(), seen.Size)
	}
	if seen.Size > 0 {
		root, err := tiles.RootAt(seen.Size)
		if err != nil {
			return err
		}
		if root != seen.Root {
			return fmt.Errorf("the log was rewritten. These signed checkpoints prove it:\n%s\n%s", old, latest)
		}
	}
	index := seen.Size
	for entry, err := range tiles.Entries(index) {
		if err != nil {
			return err
		}
		if err := visit(index, entry); err != nil {
			return err
		}
		index++
	}
	return replaceFile(knownFile, latest)
}
