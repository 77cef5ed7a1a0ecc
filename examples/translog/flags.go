package main

import (
	"flag"
	"fmt"
	"io"
	"regexp"
)

// parseFlags parses args. For -h or an invalid flag, it prints the usage to errs, and leaves the
// error for main to print.
func parseFlags(flags *flag.FlagSet, synopsis string, args []string, errs io.Writer) error {
	flags.SetOutput(io.Discard)
	err := flags.Parse(args)
	if err != nil {
		fmt.Fprintln(errs, "usage:", flags.Name(), synopsis)
		flags.SetOutput(errs)
		flags.PrintDefaults()
	}
	return err
}

// flagPattern matches a flag, but not a negative number.
var flagPattern = regexp.MustCompile(`^--?[A-Za-z]`)

// rejectLateFlags returns an error if the arguments that remain after parsing include a flag.
// Package flag stops at the first argument, so such a flag would have no effect.
func rejectLateFlags(args []string) error {
	for i, arg := range args {
		if i > 0 && flagPattern.MatchString(arg) {
			return fmt.Errorf("flag %s follows %q, but flags come first", arg, args[0])
		}
	}
	return nil
}
