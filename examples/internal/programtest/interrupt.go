package programtest

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// Interrupted returns a Program that cancels program shortly after it prints text starting with
// prefix. The test fails if the program never prints it.
func Interrupted(t *testing.T, program Program, prefix string) Program {
	return func(ctx context.Context, args []string, stdin io.Reader, out, errs io.Writer) int {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Minute) // the timeout only detects a hang
		defer cancel()
		status := program(ctx, args, stdin, interrupter{out, prefix, cancel}, errs)
		assert.ErrorIs(t, ctx.Err(), context.Canceled, "the program must be interrupted after printing %q", prefix)
		return status
	}
}

type interrupter struct {
	io.Writer
	prefix string
	cancel context.CancelFunc
}

func (w interrupter) Write(b []byte) (int, error) {
	if strings.HasPrefix(string(b), w.prefix) {
		time.AfterFunc(100*time.Millisecond, w.cancel) // let the program start its next step
	}
	return w.Writer.Write(b)
}
