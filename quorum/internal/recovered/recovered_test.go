package recovered

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestError(t *testing.T) {
	assert.EqualError(t, &Panic{"oops", "goroutine 1"}, "hints: dead-letter function panicked: oops\ngoroutine 1")
}
