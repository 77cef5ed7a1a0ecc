package loading

import (
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestRowMissing(t *testing.T) {
	wrapped := fmt.Errorf("user 7: %w", sql.ErrNoRows)
	for _, err := range []error{ErrNotFound, sql.ErrNoRows, wrapped, fmt.Errorf("%w: %w", io.EOF, wrapped)} {
		assert.True(t, RowMissing(err), err)
	}
	for _, err := range []error{nil, sql.ErrTxDone, fmt.Errorf("reloading: %v", sql.ErrNoRows), errors.Join(io.EOF), (*net.AddrError)(nil)} {
		assert.False(t, RowMissing(err), "%#v", err)
	}
}
