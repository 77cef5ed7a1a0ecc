package tlog_test

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
)

func TestLargeInputs(t *testing.T) {
	path := func(text string) error {
		_, err := tlog.ParseTilePath(text)
		return err
	}
	bundle := func(text string) error {
		_, err := tlog.ParseBundle([]byte(text))
		return err
	}
	checkpoint := func(text string) error { return new(tlog.Checkpoint).UnmarshalText([]byte(text)) }
	root := base64.StdEncoding.EncodeToString(make([]byte, merkle.HashSize))

	input := func(name string, parse func(string) error, prefix, unit, suffix string) testkit.LargeInput {
		return testkit.LargeInput{Name: name, N: 10_000, Prepare: func(_ testing.TB, n int) (int, func() error) {
			text := prefix + strings.Repeat(unit, n) + suffix
			return len(text), func() error { return parse(text) }
		}}
	}
	testkit.TestLargeInputs(t, []testkit.LargeInput{
		input("path of slashes", path, "tile/0", "/", ""),
		input("path with many groups", path, "tile/0/", "x000/", "001"),
		input("long level", path, "tile/", "\xff", "/001"),
		input("long width", path, "tile/0/001.p/", "9", ""),
		input("empty entries", bundle, "", "\x00\x00", ""),
		input("empty lines", checkpoint, "", "\n", ""),
		input("tiny extensions", checkpoint, "log\n1\n"+root+"\n", "x\n", ""),
		input("origin that is not UTF-8", checkpoint, "", "\xff", "\n1\n"+root+"\n"),
		input("origin with control characters", checkpoint, "", "\x01", "\n1\n"+root+"\n"),
		input("long size", checkpoint, "log\n", "9", "\n"+root+"\n"),
		input("long root", checkpoint, "log\n1\n", "AAAA", "\n"),
	})
}
