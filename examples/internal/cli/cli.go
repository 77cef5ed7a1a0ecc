// Package cli provides command-line helpers for the example programs.
package cli

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
)

// Flags returns an empty flag set whose help text is the program name, then usage, then the flags.
// The usage string starts with the argument synopsis and may continue on further lines.
func Flags(program, usage string) *flag.FlagSet {
	flags := flag.NewFlagSet(program, flag.ContinueOnError)
	flags.Usage = func() {
		fmt.Fprintln(flags.Output(), "usage:", program, usage)
		flags.PrintDefaults()
	}
	return flags
}

// ParseFlags is like flags.Parse, but prints only the usage on error, and leaves the error to [Exit].
func ParseFlags(flags *flag.FlagSet, args []string) error {
	out := flags.Output()
	flags.SetOutput(io.Discard)
	err := flags.Parse(args)
	flags.SetOutput(out)
	if err != nil {
		flags.Usage()
	}
	return err
}

// Parse is like [ParseFlags], but rejects a flag that follows an argument, which package flag would
// treat as another argument. The name of an existing file is never mistaken for a flag.
func Parse(flags *flag.FlagSet, args []string) error {
	if err := ParseFlags(flags, args); err != nil {
		return err
	}
	if parsed := args[:len(args)-flags.NArg()]; len(parsed) > 0 && parsed[len(parsed)-1] == "--" {
		return nil
	}
	for _, arg := range flags.Args() {
		if !flagPattern.MatchString(arg) {
			continue
		}
		if _, err := os.Lstat(arg); err != nil {
			return fmt.Errorf("flag %s follows %q, but flags come first", arg, flags.Arg(0))
		}
	}
	return nil
}

// flagPattern matches a flag, but not a negative number or "-" for standard input.
var flagPattern = regexp.MustCompile(`^--?[A-Za-z]`)

// NoArguments checks the command line of a program that takes no flags or arguments. For -h, it
// prints about, the program's description, and returns [flag.ErrHelp].
func NoArguments(program, about string, args []string) error {
	if len(args) == 0 {
		return nil
	}
	flags := Flags(program, "\n"+about)
	if args[0] == "-h" || args[0] == "-help" || args[0] == "--help" {
		return flags.Parse(args)
	}
	return fmt.Errorf("arguments are %q, want none", args)
}

// PassFile is the [DemoNotice] advice for programs that read files or standard input.
const PassFile = "pass a file, or - to read standard input"

// DemoNotice tells the user that program is running on demo data, and how to pass real input.
// Programs do not switch to a piped stdin on their own, because a script that leaves stdin open
// would hang.
func DemoNotice(stderr io.Writer, program, data, advice string) {
	fmt.Fprintf(stderr, "%s: using demo data (%s); %s\n", program, data, advice)
}

// Count formats n with a noun that has a regular plural, as in "1 key" or "2 keys".
func Count[N int | int64 | uint64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// Exit prints err and exits with status 1. It does nothing if err is nil or [flag.ErrHelp].
func Exit(program string, err error) {
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintf(os.Stderr, "%s: %v\n", program, err)
		os.Exit(1)
	}
}

// IsTerminal reports whether r is an interactive terminal.
func IsTerminal(r io.Reader) bool {
	file, ok := r.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull) // also a character device
	return err != nil || !os.SameFile(info, null)
}
