package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLoadConfig(t *testing.T) {
	t.Setenv("CLUSTER_SECRET", testSecret)
	load := func(args string) error {
		_, err := loadConfig(strings.Fields("-name a -seeds b:8001,[::1]:8001 " + args))
		return err
	}
	assert.NoError(t, load(""))
	for args, want := range map[string]string{
		"-name=":                     "-name and -seeds are required",
		"c:8001":                     `unexpected argument "c:8001"`,
		"-listen :8001":              `-listen is ":8001"`,
		"-listen 0.0.0.0:8001":       `-listen is "0.0.0.0:8001"`,
		"-listen [::]:8001":          `-listen is "[::]:8001"`,
		"-listen 127.0.0.1:0":        `-listen is "127.0.0.1:0"`,
		"-seeds b:8001,":             `-seeds has ""`,
		"-seeds http://b:8001":       `-seeds has "http://b:8001"`,
		"-seeds http://example.com/": `-seeds has "http://example.com/"`,
		"-interval 0":                "-interval is 0s",
	} {
		assert.ErrorContains(t, load(args), want, args)
	}
	t.Setenv("CLUSTER_SECRET", "")
	assert.ErrorContains(t, load(""), "CLUSTER_SECRET")
}
