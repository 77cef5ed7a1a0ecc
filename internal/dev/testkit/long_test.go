package testkit

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSize(t *testing.T) {
	t.Setenv("DISTKIT_LONG_TESTS", "")
	assert.Equal(t, 10, Size(t, 10, 100))
	t.Setenv("DISTKIT_LONG_TESTS", "1")
	assert.Equal(t, 100, Size(t, 10, 100))
}
