package blob_test

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/iotest"

	"github.com/distkit/distkit/merkle/blob"
	"github.com/stretchr/testify/assert"
)

func TestFSVerityErrors(t *testing.T) {
	digest := func(size int64, block int, salt int) error {
		_, err := blob.FSVerityDigest(bytes.NewReader(make([]byte, 5000)), size, block, make([]byte, salt))
		return err
	}
	assert.EqualError(t, digest(-1, 4096, 0), "blob: size is -1, want at least 0")
	assert.EqualError(t, digest(1, 5000, 0), "blob: block size is 5000, want a power of two from 1024 to 65536")
	assert.EqualError(t, digest(1, 512, 0), "blob: block size is 512, want a power of two from 1024 to 65536")
	assert.EqualError(t, digest(1, 1<<17, 0), "blob: block size is 131072, want a power of two from 1024 to 65536")
	assert.EqualError(t, digest(1, 4096, 33), "blob: salt has 33 bytes, want at most 32")
	assert.ErrorIs(t, digest(5001, 4096, 0), io.ErrUnexpectedEOF)
	assert.EqualError(t, digest(8193, 4096, 32), "blob: reading 8193 bytes, 4097 still missing: unexpected EOF")
	assert.NoError(t, digest(4999, 1024, 32), "data beyond the given size should be ignored")
	_, err := blob.FSVerityDigest(bytes.NewReader(nil), 1, 4096, nil)
	assert.ErrorIs(t, err, io.ErrUnexpectedEOF)
	broken := errors.New("i/o")
	_, err = blob.FSVerityDigest(iotest.ErrReader(broken), 1, 4096, nil)
	assert.ErrorIs(t, err, broken)
}
