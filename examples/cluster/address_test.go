package main

import (
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestHostnameInAddress(t *testing.T) {
	o, err := parseFlags([]string{"-http", "localhost:1", "-gossip", "LocalHost:2", "-at", "localhost:3", "-cancel"}, io.Discard)
	require.NoError(t, err)
	assert.Equal(t, []string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"}, []string{o.http, o.gossip, o.at})

	for value, want := range map[string]string{
		"myhost:1":        `-http is "myhost:1", want localhost or a loopback IP address before the port`,
		":1":              `-http is ":1", want localhost or a loopback IP address before the port`,
		"localhost:99999": `-http is "localhost:99999", want a port from 0 to 65535`,
	} {
		_, err := parseFlags([]string{"-http", value}, io.Discard)
		assert.EqualError(t, err, want)
	}
}
