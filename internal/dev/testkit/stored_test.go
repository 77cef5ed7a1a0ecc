package testkit_test

import (
	"encoding/binary"
	"io"
	"os"
	"os/exec"
	"testing"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/stretchr/testify/require"
)

// counter is a serializable type whose decoder can have a bug injected.
type counter struct {
	n           uint64
	secret      *[16]byte
	initialized bool

	history []byte
}

// injectedBug names the bug to enable in counter's methods, if any.
var injectedBug = os.Getenv("TESTKIT_PLANTED_ERROR")

type counterEncoding counter

func (c *counterEncoding) Format() codec.Format {
	return codec.Format{Kind: codec.CMSSketch, Version: 1}
}

func (c *counterEncoding) Header() (codec.Header, int, bool) {
	return codec.Header{Params: []uint64{hash64.Check(c.secret)}}, 8, c.initialized
}

func (c *counterEncoding) AppendPayload(b []byte) []byte {
	return binary.LittleEndian.AppendUint64(b, c.n)
}

func (c *counterEncoding) Accept(h codec.Header, payload uint64) error {
	if payload != 8 {
		return codec.Corrupt(h.Kind, "payload of %d bytes, want 8", payload)
	}
	return h.Check(1, 0)
}

func (c *counterEncoding) Restore(h codec.Header, words []uint64) error {
	if injectedBug == "the receiver changes before the secret is checked" {
		c.n = words[0]
	}
	if err := codec.CheckSecret(h.Kind, h.Params[0], c.secret); err != nil && injectedBug != "the secret is ignored" {
		return err
	}
	if injectedBug == "an encoding is not canonical" {
		words[0] = max(words[0], 100)
	}
	if injectedBug == "allocation size is taken from the input" && words[0] < 1<<30 {
		c.history = make([]byte, words[0])
	}
	c.n, c.initialized = words[0], true
	return nil
}

func (c *counter) MarshalBinary() ([]byte, error) { return codec.Append((*counterEncoding)(c), nil) }

func (c *counter) WriteTo(w io.Writer) (int64, error) { return codec.Write((*counterEncoding)(c), w) }

func (c *counter) UnmarshalBinary(data []byte) error {
	if injectedBug == "a trailing byte is ignored" && len(data) > 40 {
		data = data[:40]
	}
	return codec.Decode((*counterEncoding)(c), data)
}

func (c *counter) ReadFrom(r io.Reader) (int64, error) {
	n, err := codec.Read((*counterEncoding)(c), r)
	if injectedBug == "the reader consumes an extra byte" {
		_, _ = r.Read(make([]byte, 1))
	}
	return n, err
}

func TestStoredType(t *testing.T) {
	keyed := func(secret *[16]byte, n int) any { return &counter{n: uint64(n), secret: secret, initialized: true} }
	testkit.TestStored(t, testkit.Stored{Name: "counter", Value: keyed(nil, 1042), Keyed: keyed})
}

// The TestStored suite must catch each of these bugs, all of which have occurred in real decoders.
func TestStoredDetectsInjectedBugs(t *testing.T) {
	for _, name := range []string{
		"the receiver changes before the secret is checked", "the secret is ignored", "an encoding is not canonical",
		"a trailing byte is ignored", "the reader consumes an extra byte", "allocation size is taken from the input",
	} {
		cmd := exec.Command(testkit.Executable(t), "-test.run=^TestStoredType$")
		cmd.Env = append(os.Environ(), "TESTKIT_PLANTED_ERROR="+name)
		out, err := cmd.CombinedOutput()
		require.Error(t, err, name)
		require.Contains(t, string(out), "--- FAIL: TestStoredType/counter/", name)
	}
}
