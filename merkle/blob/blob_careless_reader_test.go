package blob_test

import (
	"bytes"
	"fmt"
	"io"
	"testing"
	"testing/iotest"

	"github.com/distkit/distkit/merkle/blob"
	"github.com/stretchr/testify/require"
)

// readerFunc adapts a function to io.Reader.
type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// scribbling returns a reader of data that makes short reads, returns io.EOF with the last bytes,
// and uses the rest of p's capacity as scratch space.
func scribbling(data []byte) io.Reader {
	r := iotest.DataErrReader(bytes.NewReader(data))
	return readerFunc(func(p []byte) (int, error) {
		copy(p[:cap(p)], bytes.Repeat([]byte{0xff}, 4096))
		return r.Read(p[:min(len(p), 1000)])
	})
}

func TestScribblingReader(t *testing.T) {
	data := pattern(600<<10 + 1)
	_, want := newBlob(t, data)
	b, _ := newBlob(t, data[:1])
	must(b.ReadFrom(scribbling(data[1:])))
	require.Equal(t, want, b.Sum())

	size := int64(len(data))
	digest := must(blob.FSVerityDigest(bytes.NewReader(data), size, 4096, nil))
	require.Equal(t, digest, must(blob.FSVerityDigest(scribbling(data), size, 4096, nil)))
}

// A driver's error that wraps io.EOF must not look like the end of the file.
func TestReaderWithWrappedEOF(t *testing.T) {
	lost := fmt.Errorf("connection lost: %w", io.EOF)
	source := func() io.Reader { return io.MultiReader(bytes.NewReader(pattern(5000)), iotest.ErrReader(lost)) }
	b, _ := newBlob(t, nil)
	_, err := b.ReadFrom(source())
	require.ErrorIs(t, err, lost)
	_, err = blob.FSVerityDigest(source(), 6000, 4096, nil)
	require.ErrorIs(t, err, lost)
}

// After a reader panics, the blob must describe a prefix of the data, so that the caller can resume.
func TestPanickingReader(t *testing.T) {
	data := pattern(600 << 10)
	b, _ := newBlob(t, data[:1])
	oops := readerFunc(func([]byte) (int, error) { panic("oops") })
	require.PanicsWithValue(t, "oops", func() { must(b.ReadFrom(io.MultiReader(bytes.NewReader(data[1:]), oops))) })

	must(b.ReadFrom(bytes.NewReader(data[b.Sum().Size:])))
	_, want := newBlob(t, data)
	require.Equal(t, want, b.Sum())
}
