package node

import (
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/examples/internal/lsm"
	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/ring"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A duplicate copy changes nothing, but must not be acknowledged until the original write is
// durable.
func TestDuplicateCopyWaitsForSync(t *testing.T) {
	p := Platform{Open: func(dir string, fsync storage.Fsync) (storage.Engine, error) {
		e, err := lsm.Open(dir, fsync)
		return unsyncedEngine{e}, err
	}}
	n := startSingleNode(t, p)
	defer func() { assert.NoError(t, n.Stop(storage.Graceful)) }()
	v, _ := Versions{}.Put(vclock.Clock{}, vclock.ResumeActor("a"), []byte("value"))
	for range 2 {
		assert.ErrorIs(t, n.putCopy("a", "key", stamped{Versions: v}), errUnsynced)
	}
}

// Killing a node must succeed even while a write is blocked on a slow disk.
func TestKilledDuringWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		writing := make(chan struct{})
		n := startSingleNode(t, Platform{Open: func(dir string, fsync storage.Fsync) (storage.Engine, error) {
			e, err := lsm.Open(dir, fsync)
			return slowEngine{e, writing}, err
		}})
		go func() {
			_, _, _ = n.write(t.Context(), n.quorum, "key", vclock.Clock{}, []byte("value"))
		}()
		<-writing
		assert.NoError(t, n.Stop(storage.AsInCrash))
		time.Sleep(time.Minute) // let the write finish
	})
}

// A slowEngine takes a minute to make a write durable. It closes writing when the wait starts.
type slowEngine struct {
	storage.Engine
	writing chan struct{}
}

func (e slowEngine) Put(key string, value []byte) (func() error, error) {
	durable, err := e.Engine.Put(key, value)
	return func() error {
		close(e.writing)
		time.Sleep(time.Minute)
		return durable()
	}, err
}

// startSingleNode starts a one-node cluster.
func startSingleNode(t *testing.T, p Platform) *Node {
	t.Helper()
	s := Settings{N: 1, R: 1, W: 1, Fsync: storage.FsyncOff, HintRate: 1, RepairEvery: time.Hour, Founders: []ring.Node{{ID: "a", Weight: 1}}}
	n, err := Start("a", t.TempDir(), s, p, nil, wire.HTTPPeers(http.DefaultClient, func(string) string { return "" }))
	require.NoError(t, err)
	return n
}

// An unsyncedEngine stores writes, but always fails to make them durable.
type unsyncedEngine struct{ storage.Engine }

var errUnsynced = errors.New("the write is not durable yet")

func (e unsyncedEngine) Put(key string, value []byte) (func() error, error) {
	_, err := e.Engine.Put(key, value)
	return func() error { return errUnsynced }, err
}
