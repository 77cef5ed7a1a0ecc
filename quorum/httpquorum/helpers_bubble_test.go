package httpquorum_test

import (
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
)

// inHTTP2Bubble is like synctest.Test, for a test that may run an HTTP/2 server. In Go 1.25.0, all
// such servers share a sync.Pool of channels, and using a channel outside its bubble panics.
func inHTTP2Bubble(t *testing.T, test func(*testing.T)) {
	if strings.HasPrefix(runtime.Version(), "go1.25") {
		emptyPools()
		defer emptyPools()
	}
	synctest.Test(t, test)
}

// emptyPools empties every sync.Pool, whose items survive one garbage collection.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}
