package main

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"filippo.io/torchwood"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/require"
	sumdb "golang.org/x/mod/sumdb/tlog"
)

// A publishedLog is a log on disk with a static file server for its public directory.
type publishedLog struct {
	*httptest.Server
	keys   *keys
	public string
	heads  []string // all signed checkpoints
}

func publishLog(t *testing.T, batches ...int) *publishedLog {
	p := &publishedLog{keys: testKeys(t)}
	dir := t.TempDir()
	root, err := os.OpenRoot(dir)
	require.NoError(t, err)
	defer root.Close()
	l, err := openLog(osDisk{root}, p.keys.signer, p.keys.verifier)
	require.NoError(t, err)
	p.public = filepath.Join(dir, publicDir)
	for _, n := range batches {
		entries := make([][]byte, n)
		for i := range entries {
			entries[i] = fmt.Appendf(nil, "entry %d", int(l.appender.Size())+i)
		}
		_, err := l.Add(entries...)
		require.NoError(t, err)
		head, err := os.ReadFile(filepath.Join(p.public, "checkpoint"))
		require.NoError(t, err)
		p.heads = append(p.heads, string(head))
	}
	p.Server = httptest.NewServer(http.FileServer(http.Dir(p.public)))
	t.Cleanup(p.Close)
	return p
}

// readWithTorchwood reads the entire log with the torchwood client. It also verifies an inclusion
// proof for entry 7 and a consistency proof from the old checkpoint.
func (p *publishedLog) readWithTorchwood(t *testing.T, old string) error {
	policy := torchwood.ThresholdPolicy(2, torchwood.OriginPolicy("example.com/log"), torchwood.SingleVerifierPolicy(p.keys.verifier))
	before, _, err := torchwood.VerifyCheckpoint([]byte(old), policy)
	require.NoError(t, err)
	_, signed := request(t, "GET", p.URL+"/checkpoint", "")
	head, _, err := torchwood.VerifyCheckpoint([]byte(signed), policy)
	if err != nil {
		return err
	}
	fetcher, err := torchwood.NewTileFetcher(p.URL)
	require.NoError(t, err)
	client, err := torchwood.NewClient(fetcher)
	require.NoError(t, err)

	next := int64(0)
	for index, entry := range client.AllEntries(t.Context(), head.Tree, 0) {
		if index != next || string(entry) != fmt.Sprint("entry ", next) {
			return fmt.Errorf("entry %d is %q, want entry %d", index, entry, next)
		}
		next++
	}
	if err := client.Err(); err != nil {
		return err
	}
	require.Equal(t, head.N, next)

	entry, proof, err := client.Entry(t.Context(), head.Tree, 7)
	if err != nil {
		return err
	}
	if err := sumdb.CheckRecord(proof, head.N, head.Hash, 7, sumdb.RecordHash(entry)); err != nil {
		return err
	}
	consistency, err := sumdb.ProveTree(head.N, before.N, torchwood.TileHashReaderWithContext(t.Context(), head.Tree, fetcher))
	if err != nil {
		return err
	}
	return sumdb.CheckTree(consistency, head.N, head.Hash, before.N, before.Hash)
}

// An independent client must be able to read the log from a static file server, and must detect a
// flipped bit in any file.
func TestThirdPartyClient(t *testing.T) {
	p := publishLog(t, 1, 100, 256, 256, 90)
	old := p.heads[1]
	require.NoError(t, p.readWithTorchwood(t, old))

	names := []string{"checkpoint"}
	for tile := range tlog.TilesBetween(0, 703) {
		names = append(names, tile.Path())
	}
	for _, name := range names {
		name = filepath.Join(p.public, name)
		data, err := os.ReadFile(name)
		require.NoError(t, err)
		for _, at := range []int{0, len(data) / 2, len(data) - 2} {
			bad := bytes.Clone(data)
			bad[at] ^= 1
			require.NoError(t, os.WriteFile(name, bad, 0o644))
			require.Error(t, p.readWithTorchwood(t, old), "byte %d of %s was changed", at, name)
		}
		require.NoError(t, os.WriteFile(name, data, 0o644))
	}
	require.NoError(t, p.readWithTorchwood(t, old))
}

// The log removes partial tiles once the next tile is full. The server must still serve them to
// readers with an old checkpoint.
func TestOldCheckpoints(t *testing.T) {
	p := publishLog(t, 1, 100, 256, 256, 90)
	require.NoDirExists(t, filepath.Join(p.public, "tile/0/000.p"))
	require.DirExists(t, filepath.Join(p.public, "tile/0/001.p"))
	p.Server = httptest.NewServer(newServer(os.DirFS(p.public), testToken))
	defer p.Close()
	for _, signed := range p.heads {
		require.NoError(t, os.WriteFile(filepath.Join(p.public, "checkpoint"), []byte(signed), 0o644))
		if signed != p.heads[0] { // the first checkpoint has a single entry, so it lacks entry 7
			require.NoError(t, p.readWithTorchwood(t, p.heads[0]))
		}
	}
}
