package gateway

import (
	"flag"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestHelpDescribesBalancers(t *testing.T) {
	var help strings.Builder
	require.ErrorIs(t, new(options).parse([]string{"-help"}, &help), flag.ErrHelp)
	for _, name := range balancerNames() {
		assert.Regexp(t, `(?m)^  `+name+`  +\w`, help.String())
	}
}
