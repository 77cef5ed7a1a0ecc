package merkle_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"testing/iotest"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type stream struct {
	io.Reader
	io.Writer
}

// syncWithLimits runs a session over a pipe and returns the differences and each side's error. The
// initiator reads at most maxBytes bytes and stops after maxDiffs differences.
func syncWithLimits(t *testing.T, x, y *merkle.Tree, maxBytes int64, maxDiffs int) (found map[uint64]merkle.Diff, initiatorErr, responderErr error) {
	t.Helper()
	a, b := net.Pipe()
	ended := make(chan error)
	go func() {
		var err error
		for _, e := range merkle.Diffs(b, must(y.Respond())) {
			err = e
		}
		b.Close()
		ended <- err
	}()
	found = map[uint64]merkle.Diff{}
	for d, err := range merkle.Diffs(stream{io.LimitReader(a, maxBytes), a}, must(x.Initiate())) {
		if err != nil {
			initiatorErr = err
			break
		}
		found[d.Hash] = d
		if len(found) == maxDiffs {
			break
		}
	}
	if initiatorErr != nil {
		a.Close()
	}
	responderErr = <-ended
	return found, initiatorErr, responderErr
}

func TestSync(t *testing.T) {
	rng := rand.New(rand.NewPCG(15, 16))
	for _, d := range []int{0, 5, 700} {
		a, b := replicas(rng, distributions["uniform"], 4000, d)
		found, initiatorErr, responderErr := syncWithLimits(t, treeOf(t, a), treeOf(t, b), 1<<40, -1)
		require.NoError(t, errors.Join(initiatorErr, responderErr))
		require.Equal(t, difference(a, b), found)
	}
}

// A finished initiator would find no differences, whatever has changed since.
func TestSyncWithFinishedInitiator(t *testing.T) {
	for _, diffs := range []int{0, 5} {
		a, b := replicas(rand.New(rand.NewPCG(15, 16)), distributions["uniform"], 100, diffs)
		initiator, responder := must(treeOf(t, a).Initiate()), must(treeOf(t, b).Respond())
		near, far := net.Pipe()
		ended := make(chan error)
		go func() {
			_, err := merkle.SyncAll(far, responder)
			ended <- err
		}()
		require.Len(t, must(merkle.SyncAll(near, initiator)), len(difference(a, b)))
		require.NoError(t, <-ended)

		const want = "merkle: the session has finished; call Initiate for each comparison"
		_, err := merkle.SyncAll(new(bytes.Buffer), initiator)
		assert.EqualError(t, err, want)
		_, _, err = initiator.Next(nil, nil)
		assert.EqualError(t, err, want)
	}
}

// Breaking out of the initiator's loop ends the session cleanly on both sides. A truncated stream
// is an error on both sides.
func TestSyncEarlyTermination(t *testing.T) {
	rng := rand.New(rand.NewPCG(61, 62))
	a, b := replicas(rng, distributions["uniform"], 2000, 300)
	x, y := treeOf(t, a), treeOf(t, b)
	for _, limit := range []int{1, 100, 299} {
		found, initiatorErr, responderErr := syncWithLimits(t, x, y, 1<<40, limit)
		require.NoError(t, errors.Join(initiatorErr, responderErr))
		require.Len(t, found, limit)
	}
	for _, n := range []int64{0, 1, 2, 3, 100, 500, 2000} {
		_, initiatorErr, responderErr := syncWithLimits(t, x, y, n, -1)
		require.ErrorIs(t, initiatorErr, io.ErrUnexpectedEOF, "%d bytes", n)
		require.Error(t, responderErr)
	}
}

func TestSyncInvalidFrames(t *testing.T) {
	for name, frame := range map[string][]byte{
		"ended":     {0},
		"long":      {0x81, 0x80, 0x04},
		"very long": {0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f},
		"noise":     {5, 9, 9, 9, 9, 9},
	} {
		want := map[string]error{"ended": merkle.ErrCorrupt, "noise": merkle.ErrCorrupt}[name]
		if want == nil {
			want = merkle.ErrLimit
		}
		n := 0
		for _, err := range merkle.Diffs(stream{bytes.NewReader(frame), io.Discard}, must(keyedTree(t, 3).Initiate())) {
			require.ErrorIs(t, err, want, name)
			n++
		}
		require.Equal(t, 1, n)
	}
}

// A large length prefix must not cause an allocation before the data arrives.
func TestSyncLargeLengthPrefix(t *testing.T) {
	tree := keyedTree(t, 3)
	frame := append(binary.AppendUvarint(nil, 64<<20), 1)
	allocated := testkit.AllocatedBytes(func() {
		s := must(tree.Initiate(merkle.WithMaxMessage(1 << 30)))
		_, err := merkle.SyncAll(stream{bytes.NewReader(frame), io.Discard}, s)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	})
	require.Less(t, allocated, uint64(1<<20))
}

func TestSyncWriteError(t *testing.T) {
	r, w := io.Pipe()
	broken := errors.New("cable cut")
	require.NoError(t, r.CloseWithError(broken))
	var errs []error
	for _, err := range merkle.Diffs(stream{r, w}, must(keyedTree(t, 3).Initiate())) {
		errs = append(errs, err)
	}
	require.Len(t, errs, 1)
	require.ErrorIs(t, errs[0], broken)
	require.ErrorContains(t, errs[0], "merkle: writing a message: ")
}

func TestSessionStats(t *testing.T) {
	s := must(keyedTree(t, 100).Initiate())
	r := must(keyedTree(t, 98).Respond())
	out := mustNext(s.Next(nil, nil))
	in := mustNext(r.Next(nil, out))
	mustNext(s.Next(nil, in))
	assert.Equal(t, merkle.Stats{Messages: 2, BytesIn: uint64(len(in)), BytesOut: uint64(len(out)), Diffs: 2}, s.Stats())
	assert.Equal(t, merkle.Stats{Messages: 2, BytesIn: uint64(len(out)), BytesOut: uint64(len(in))}, r.Stats())
}

// The wire format must not change. A fixed salt makes the messages deterministic.
func TestGoldenMessages(t *testing.T) {
	for name, opts := range optionSets {
		s := must(keyedTree(t, 200, opts...).Initiate(merkle.WithMaxMessage(2<<10), merkle.WithRanges(merkle.Range{Start: 1 << 60, End: 1 << 59})))
		s.SetSalt([8]byte{1, 2, 3, 4, 5, 6, 7, 8})
		r := must(keyedTree(t, 230, opts...).Respond())
		var transcript bytes.Buffer
		var in []byte
		for {
			out := mustNext(s.Next(nil, in))
			if len(out) == 0 {
				break
			}
			in = mustNext(r.Next(nil, out))
			fmt.Fprintf(&transcript, "%x\n%x\n", out, in)
		}
		testkit.Golden(t, "testdata/v0/messages-"+name+".txt", transcript.Bytes())
	}
}

func TestSyncOverCarelessStream(t *testing.T) {
	a, b := net.Pipe()
	defer a.Close()
	responder := must(treeWithVersion(2).Respond())
	ended := make(chan error, 1)
	go func() {
		defer b.Close()
		_, err := merkle.SyncAll(stream{scribblingReader{b}, scribblingWriter(b)}, responder)
		ended <- err
	}()
	diffs, err := merkle.SyncAll(stream{scribblingReader{a}, scribblingWriter(a)}, must(treeWithVersion(1).Initiate()))
	require.NoError(t, err)
	require.NoError(t, <-ended)
	require.Len(t, diffs, 300)
	for _, d := range diffs {
		require.Equal(t, merkle.Diff{Hash: d.Hash, Local: 1, Remote: 2, HasLocal: true, HasRemote: true}, d)
	}
}

// A transport error that wraps io.EOF must not look like the end of a session.
func TestSyncWithWrappedEOF(t *testing.T) {
	lost := fmt.Errorf("connection lost: %w", io.EOF)
	tree := treeWithVersion(1)
	for _, s := range []*merkle.Session{must(tree.Initiate()), must(tree.Respond())} {
		_, err := merkle.SyncAll(stream{iotest.ErrReader(lost), io.Discard}, s)
		require.ErrorIs(t, err, lost)
	}
}
