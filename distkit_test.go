package distkit_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log"
	"log/slog"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/distkit/distkit"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestHashIsXXH64(t *testing.T) {
	b := make([]byte, 100)
	for i := range b {
		b[i] = byte(i * 37)
	}
	for n := range len(b) + 1 {
		assert.Equal(t, xxhash.Sum64(b[:n]), distkit.Hash(b[:n]))
		assert.Equal(t, xxhash.Sum64(b[:n]), distkit.HashString(string(b[:n])))
	}
}

// The expected hash is the test vector in appendix A of the SipHash paper.
func TestSecretIsSipHash(t *testing.T) {
	var s distkit.Secret
	var in [15]byte
	for i := range s {
		s[i] = byte(i)
	}
	copy(in[:], s[:])
	assert.Equal(t, uint64(0xa129ca6149be45e5), s.Hash(in[:]))
	assert.Equal(t, uint64(0xa129ca6149be45e5), s.HashString(string(in[:])))
}

// An integer hashes to the same value as its 8-byte little-endian encoding, with or without a
// secret.
func TestSecretHashesIntegers(t *testing.T) {
	s := distkit.Secret{1, 2, 3}
	for _, id := range []uint64{0, 1, 255, 256, 1 << 40, math.MaxUint64} {
		b := binary.LittleEndian.AppendUint64(nil, id)
		assert.Equal(t, s.Hash(b), s.HashInteger(id))
		assert.Equal(t, distkit.Hash(b), distkit.HashInteger(id))
	}
	assert.Zero(t, testing.AllocsPerRun(100, func() { s.HashInteger(7) }))
}

func ExampleHash() {
	fmt.Printf("%016x\n", distkit.Hash([]byte("asdf")))
	// Output: 415872f599cea71e
}

// Hashing spreads sequential customer IDs across all nodes.
func ExampleHashInteger() {
	r, err := ring.New(ring.Nodes("a", "b", "c"))
	if err != nil {
		fmt.Println(err)
		return
	}
	customers := map[string]int{}
	for id := range 1_000_000 {
		node, _ := r.OwnerHash(distkit.HashInteger(id))
		customers[node]++
	}
	fmt.Println("customers per node:", customers)
	// Output: customers per node: map[a:309780 b:369173 c:321047]
}

func ExampleHashString() {
	fmt.Printf("%016x\n", distkit.HashString("asdf"))
	// Output: 415872f599cea71e
}

func TestSecretIsNotPrinted(t *testing.T) {
	secret := distkit.Secret{1, 2, 3}
	config := struct {
		Name   string
		Secret distkit.Secret
	}{"a", secret}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%x", "%d", "%q"} {
		assert.Equal(t, "distkit.Secret(hidden)", fmt.Sprintf(verb, secret), verb)
		assert.Contains(t, fmt.Sprintf(verb, config), "distkit.Secret(hidden)", verb)
	}
	var text, object bytes.Buffer
	slog.New(slog.NewTextHandler(&text, nil)).Info("start", "secret", secret, "config", config)
	slog.New(slog.NewJSONHandler(&object, nil)).Info("start", "secret", secret)
	assert.Equal(t, 2, strings.Count(text.String(), "distkit.Secret(hidden)"), text.String())
	assert.Contains(t, object.String(), `"secret":"distkit.Secret(hidden)"`)
	var back distkit.Secret
	stored, err := json.Marshal(secret)
	assert.NoError(t, err)
	assert.NoError(t, json.Unmarshal(stored, &back))
	assert.Equal(t, secret, back)
}

func TestHashIntegerMatchesBytes(t *testing.T) {
	for _, id := range []int64{0, 1, -1, 1 << 40, math.MinInt64} {
		assert.Equal(t, distkit.Hash(binary.LittleEndian.AppendUint64(nil, uint64(id))), distkit.HashInteger(id))
	}
	assert.Equal(t, distkit.HashInteger(42), distkit.HashInteger(uint8(42)), "the hash must not depend on the integer type")
}

func TestParseSecret(t *testing.T) {
	const digits = "000102030405060708090a0B0c0d0e0f"
	secret, err := distkit.ParseSecret(" " + digits + "\r\n")
	require.NoError(t, err)
	require.Equal(t, distkit.Secret{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}, secret)

	for text, cause := range map[string]string{digits[2:]: "30 bytes", digits + "00": "34 bytes", "0x" + digits[2:]: "a character other than"} {
		secret, err := distkit.ParseSecret(text)
		require.ErrorContains(t, err, cause)
		require.NotContains(t, err.Error(), digits[2:10])
		require.Zero(t, secret)
	}
}

func TestParseSecretText(t *testing.T) {
	secret, err := distkit.ParseSecret("000102030405060708090a0b0c0d0E0F\n")
	require.NoError(t, err)
	require.Equal(t, distkit.Secret{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}, secret)

	secret, err = distkit.ParseSecret("0x0102030405060708090a0b0c0d0e0f")
	require.EqualError(t, err, "distkit: secret has a character other than 0-9, a-f and A-F, want 32 hexadecimal digits")
	require.Zero(t, secret)
}

// This is the snippet in docs/security.md.
func TestSecretFromEnvironment(t *testing.T) {
	t.Setenv("RING_SECRET", "8f1c4a0e5b7d2f936ac1e08b54d7f2a9")

	// 32 digits from openssl rand -hex 16, the same on all servers
	secret, err := distkit.ParseSecret(os.Getenv("RING_SECRET"))
	if err != nil {
		log.Fatal(err)
	}
	r, err := ring.New(ring.Nodes("a", "b", "c"), ring.WithSecret(secret))
	require.NoError(t, err)
	require.Equal(t, secret.HashString("key"), r.HashString("key"))
}
