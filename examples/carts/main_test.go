package main

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

func TestDemoOutput(t *testing.T) {
	var out strings.Builder
	require.NoError(t, run(nil, nil, &out, io.Discard))
	lines := strings.Split(strings.TrimSuffix(out.String(), "\n"), "\n")
	require.LessOrEqual(t, len(lines), 25)
	require.Equal(t, []string{
		"concurrent: bob milk=0 and eve milk=2",
		"concurrent: ann jam=1 and eve jam=3",
		"ann has jam=3 milk=2",
		"bob has jam=3 milk=2",
		"eve has jam=3 milk=2",
	}, lines[len(lines)-5:])
	require.Equal(t, `      o---------------------->o      {"ann":7, "bob":5, "eve":5}`, lines[12])
	require.Equal(t, `      o<----------o           |      {"ann":4, "bob":5, "eve":4}`, lines[9])
}

// Every phone keeps all concurrent quantities of an item until a later edit replaces them.
func TestSiblings(t *testing.T) {
	var out strings.Builder
	require.NoError(t, run([]string{"-"}, strings.NewReader("ann tea=1\nbob tea=2\nann > bob\nbob > eve\neve > ann\n"), &out, io.Discard))
	for _, name := range names {
		require.Contains(t, out.String(), name+" has tea=1 tea=2\n")
	}
	require.NoError(t, run([]string{"-"}, strings.NewReader("\ufeffann tea=1\r\n\nbob\ttea=2 \nann > bob\nbob tea=0\nbob > ann\n"), &out, io.Discard))
	require.Contains(t, out.String(), "ann has\nbob has\neve has\n", "removing an item should discard both siblings")
}

// Resolving an item that has no conflict must not write it again.
func TestResolveDuringRemoval(t *testing.T) {
	const script = "ann tea=1\nann > bob\nbob tea=0\nann tea=?\nbob > ann\nann > bob\n"
	var out strings.Builder
	require.NoError(t, run([]string{"-"}, strings.NewReader(script), &out, io.Discard))
	require.Contains(t, out.String(), "ann has\nbob has\n")
}

func TestErrors(t *testing.T) {
	for script, want := range map[string]string{
		"joe milk=1": `line is "joe milk=1", want one of [ann bob eve]`,
		"ann > ann":  "a different phone",
		"ann > joe":  "a different phone",
		"ann":        `edit is "", want item=n`,
		"ann milk=x": "edit is \"milk=x\"",
		"ann milk=-": "edit is",
		"ann m=-1":   "edit is",
	} {
		require.ErrorContains(t, run([]string{"-"}, strings.NewReader(script), &strings.Builder{}, io.Discard), want)
	}
	require.ErrorContains(t, run([]string{"x"}, nil, &strings.Builder{}, io.Discard), "open x")
	boom := errors.New("boom")
	require.ErrorIs(t, run([]string{"-"}, iotest.ErrReader(boom), &strings.Builder{}, io.Discard), boom)
}

func TestDemoNotice(t *testing.T) {
	var out, stderr strings.Builder
	require.NoError(t, run(nil, nil, &out, &stderr)) // reading the nil stdin would panic
	require.Regexp(t, `^carts: using demo data .*- to read standard input.*\n$`, stderr.String())
	require.NotContains(t, out.String(), "demo data")

	stderr.Reset()
	require.NoError(t, run([]string{"-"}, strings.NewReader("ann tea=1\n"), &out, &stderr))
	require.Empty(t, stderr.String())
}

func TestFlagAfterArgument(t *testing.T) {
	require.ErrorContains(t, run([]string{"input.txt", "-h"}, nil, io.Discard, io.Discard), "flags come first")
}

func TestSpacesInEdit(t *testing.T) {
	var out strings.Builder
	require.NoError(t, run([]string{"-"}, strings.NewReader("ann milk =1\nbob milk = 2\nann > bob\nbob milk= ?\n"), &out, io.Discard))
	require.Contains(t, out.String(), "concurrent: ann milk=1 and bob milk=2\nann has milk=1\nbob has milk=2\n")
}

func TestLongItemName(t *testing.T) {
	for _, name := range names {
		for _, edit := range []string{"strawberries=12", "chocolate chip cookies with hazelnuts=12", "шоколадное печенье=12"} {
			var out strings.Builder
			require.NoError(t, run([]string{"-"}, strings.NewReader(name+" "+edit), &out, io.Discard))
			require.Contains(t, strings.Split(out.String(), "\n")[1], edit+" ", "%s's column", name)
		}
	}
}
