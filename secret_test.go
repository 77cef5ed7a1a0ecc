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

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The expected hash is the test vector in appendix A of the SipHash paper.
func TestSecretIsSipHash(t *testing.T) {
	key := [16]byte{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}
	s := testkit.Secret(key)
	var in [15]byte
	copy(in[:], key[:])
	assert.Equal(t, uint64(0xa129ca6149be45e5), s.Hash(in[:]))
	assert.Equal(t, uint64(0xa129ca6149be45e5), s.HashString(string(in[:])))
}

// An integer hashes to the same value as its 8-byte little-endian encoding, with or without a
// secret.
func TestSecretHashesIntegers(t *testing.T) {
	s := testkit.Secret([16]byte{1, 2, 3})
	for _, id := range []uint64{0, 1, 255, 256, 1 << 40, math.MaxUint64} {
		b := binary.LittleEndian.AppendUint64(nil, id)
		assert.Equal(t, s.Hash(b), s.HashInteger(id))
		assert.Equal(t, distkit.Hash(b), distkit.HashInteger(id))
	}
	assert.Zero(t, testing.AllocsPerRun(100, func() { s.HashInteger(7) }))
}

func TestSecretIsNotPrinted(t *testing.T) {
	secret := testkit.Secret([16]byte{1, 2, 3})
	config := struct {
		Name   string
		Secret distkit.SecretKey
	}{"a", secret}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%x", "%d", "%q"} {
		assert.Equal(t, "distkit.SecretKey(hidden)", fmt.Sprintf(verb, secret), verb)
		assert.Contains(t, fmt.Sprintf(verb, config), "distkit.SecretKey(hidden)", verb)
	}
	var text, object bytes.Buffer
	slog.New(slog.NewTextHandler(&text, nil)).Info("start", "secret", secret, "config", config)
	slog.New(slog.NewJSONHandler(&object, nil)).Info("start", "secret", secret)
	assert.Equal(t, 2, strings.Count(text.String(), "distkit.SecretKey(hidden)"), text.String())
	assert.Contains(t, object.String(), `"secret":"distkit.SecretKey(hidden)"`)
}

// Neither fmt nor slog can call the methods of an unexported field, and slog's JSON handler encodes structs.
func TestSecretInLoggedStruct(t *testing.T) {
	key := []byte("0123456789abcdef")
	secret, err := distkit.NewSecret(key)
	require.NoError(t, err)
	config := struct {
		Exported   distkit.SecretKey
		unexported distkit.SecretKey
		pointer    *distkit.SecretKey
	}{secret, secret, &secret}
	var out bytes.Buffer
	for _, v := range []any{secret, config, &config} {
		for verb := range strings.FieldsSeq("%v %+v %#v %s %x %d %q %p %w") {
			fmt.Fprintf(&out, verb, v)
		}
		slog.New(slog.NewTextHandler(&out, nil)).Info("start", "config", v)
		slog.New(slog.NewJSONHandler(&out, nil)).Info("start", "config", v)
	}
	for _, form := range []string{string(key), secret.Hex(), "48 49 50", "48,49,50", "0x30, 0x31"} {
		assert.NotContains(t, out.String(), form)
	}
}

func TestSavedSecret(t *testing.T) {
	secret := testkit.Secret([16]byte{1, 2, 3})
	var config struct{ Secret distkit.SecretKey }
	require.NoError(t, json.Unmarshal([]byte(`{"Secret":"`+secret.Hex()+`"}`), &config))
	assert.True(t, config.Secret == secret, "secrets compare by value")
	require.ErrorContains(t, json.Unmarshal([]byte(`{"Secret":""}`), &config), "want 32 hexadecimal digits")
	assert.Equal(t, secret, config.Secret)

	for _, marshal := range []func() ([]byte, error){secret.MarshalText, secret.MarshalBSON, secret.MarshalCBOR} {
		_, err := marshal()
		assert.ErrorContains(t, err, "store the result of Hex")
	}

	var array struct{ Secret [16]byte } // as encoding/json wrote a distkit.Secret
	require.NoError(t, json.Unmarshal([]byte(`{"Secret":[1,2,3,0,0,0,0,0,0,0,0,0,0,0,0,0]}`), &array))
	loaded, err := distkit.NewSecret(array.Secret[:])
	require.NoError(t, err)
	assert.Equal(t, secret, loaded)
}

func TestNewSecretErrors(t *testing.T) {
	_, err := distkit.NewSecret([]byte("8f1c4a0e5b7d2f936ac1e08b54d7f2a9"))
	require.EqualError(t, err, "distkit: secret has 32 bytes, want 16")
	_, err = distkit.NewSecret(make([]byte, 16))
	require.ErrorContains(t, err, "all zeros")

	zeros, err := distkit.ParseSecret(strings.Repeat("0", 32))
	require.NoError(t, err)
	_, err = bloom.New(10, 0.1, bloom.WithSecret(zeros))
	require.NoError(t, err, "data that was stored with this key must still open")
}

func TestUnsetSecret(t *testing.T) {
	var unset distkit.SecretKey
	errOf := func(_ any, err error) error { return err }
	for _, c := range []struct {
		pkg string
		err error
	}{
		{"bloom", errOf(bloom.New(10, 0.1, bloom.WithSecret(unset)))},
		{"bloom", errOf(bloom.OpenView(nil, bloom.WithSecret(unset)))},
		{"cms", errOf(cms.NewTopK(1, cms.WithSecret(unset)))},
		{"hll", errOf(hll.New(8, hll.WithSecret(unset)))},
		{"merkle", errOf(merkle.NewTree(merkle.WithSecret(unset)))},
		{"merkle", errOf(merkle.NewTree(merkle.WithSumSecret(unset)))},
		{"ratelimit", errOf(ratelimit.NewKeyed(ratelimit.PerSecond(1), ratelimit.WithSecret(unset)))},
		{"ring", errOf(ring.New(nil, ring.WithSecret(unset)))},
	} {
		assert.EqualError(t, c.err, c.pkg+": secret is not set; load one with distkit.ParseSecret")
	}
	assert.PanicsWithValue(t, "distkit: secret is not set; load one with distkit.ParseSecret", func() { unset.HashString("a") })
}

func TestParseSecret(t *testing.T) {
	const digits = "000102030405060708090a0B0c0d0e0f"
	secret, err := distkit.ParseSecret(" " + digits + "\r\n")
	require.NoError(t, err)
	require.Equal(t, testkit.Secret([16]byte{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}), secret)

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
	require.Equal(t, testkit.Secret([16]byte{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}), secret)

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
