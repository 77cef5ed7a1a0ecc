package hll_test

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// redisGolden maps the element count of each string in testdata/redis to the estimate that
// redis-server returned for it. See testdata/redis/README for how the files were generated.
var redisGolden = map[int]uint64{0: 0, 1: 1, 10: 10, 300: 299, 1000: 994, 100_000: 100_917}

func redisString(t testing.TB, n int) []byte {
	text, err := os.ReadFile(fmt.Sprintf("testdata/redis/redis-%d.b64", n))
	require.NoError(t, err)
	data, err := base64.StdEncoding.DecodeString(strings.TrimSpace(string(text)))
	require.NoError(t, err)
	return data
}

func redisWithElements(n int) *hll.Redis {
	r := hll.NewRedis()
	for i := range n {
		r.AddString(fmt.Sprint("element-", i))
	}
	return r
}

// Strings written by redis-server must decode to the same estimate that the server reported, and to
// the same registers that Add produces.
func TestRedisMatchesServer(t *testing.T) {
	for n, count := range redisGolden {
		data := redisString(t, n)
		var r hll.Redis
		require.NoError(t, r.UnmarshalBinary(data))
		require.Equal(t, count, r.Estimate(), "%d elements", n)
		require.Equal(t, r.Registers(), redisWithElements(n).Registers())
		require.True(t, r.Equal(redisWithElements(n)))

		// Re-encoding must reproduce the server's bytes, except that the cached count is marked
		// stale.
		written := must(r.MarshalBinary())
		require.Equal(t, data[:8], written[:8])
		require.Equal(t, uint64(1)<<63, binary.LittleEndian.Uint64(written[8:]))
		require.Equal(t, data[16:], written[16:], "%d elements", n)
	}
}

func TestRedisMerge(t *testing.T) {
	r := redisWithElements(1000)
	require.NoError(t, r.Merge(redisWithElements(300)))
	require.Equal(t, uint64(994), r.Estimate())
	require.True(t, r.Equal(redisWithElements(1000)))
}

func TestMurmur64A(t *testing.T) {
	require.Equal(t, uint64(0x099b665a5381d041), hll.Murmur64A("element-0", 0xadc83b19)) // the seed that Redis uses
	for n := range 40 {
		key := bytes.Repeat([]byte{0xf1, 3}, n)[:n]
		want := slowMurmur(key, 7)
		require.Equal(t, want, hll.Murmur64A(string(key), 7))
	}
}

// slowMurmur is a direct implementation of MurmurHash64A. It processes whole words first, then the
// trailing bytes in reverse order.
func slowMurmur(key []byte, seed uint64) uint64 {
	const m = 0xc6a4a7935bd1e995
	h := seed ^ uint64(len(key))*m
	for i := range len(key) / 8 {
		k := binary.LittleEndian.Uint64(key[8*i:]) * m
		k ^= k >> 47
		k *= m
		h ^= k
		h *= m
	}
	tail := key[len(key)/8*8:]
	for i, t := range slices.Backward(tail) {
		h ^= uint64(t) << (8 * i)
	}
	if len(tail) > 0 {
		h *= m
	}
	h ^= h >> 47
	h *= m
	return h ^ h>>47
}

// redisReference is a naive implementation of the Redis registers. The low 14 bits of the hash
// select a register, and the value is the 1-based position of the lowest set bit in the rest.
type redisReference [1 << 14]uint8

func (w *redisReference) add(key string) {
	h := slowMurmur([]byte(key), 0xadc83b19)
	place := uint8(1)
	for place <= 50 && h>>(13+place)&1 == 0 {
		place++
	}
	w[h%(1<<14)] = max(w[h%(1<<14)], place)
}

func TestRedisMatchesReference(t *testing.T) {
	rng := rand.New(rand.NewPCG(41, 42))
	r, bytewise, w := hll.NewRedis(), hll.NewRedis(), new(redisReference)
	for i := range testkit.Cases(t, 60_000) {
		key := fmt.Sprint(rng.IntN(50_000))
		var before *hll.Redis
		if i%1000 == 0 {
			before = r.Clone()
		}
		changed := r.AddString(key)
		require.Equal(t, changed, bytewise.Add([]byte(key)))
		if before != nil {
			require.Equal(t, changed, !before.Equal(r))
			require.NoError(t, before.Merge(r))
			require.True(t, before.Equal(r))
			checkRedis(t, r)
		}
		w.add(key)
		require.False(t, r.AddString(key))
		if i%7000 == 100 {
			r = testkit.RoundTrip(t, r)
		}
	}
	require.Equal(t, w[:], r.Registers())
	require.True(t, r.Equal(bytewise))
	n := r.Estimate()
	require.InEpsilon(t, slowEstimate(w[:], 14), n, 1e-4)
	lower, upper := r.Bounds(3)
	require.Less(t, lower, n)
	require.Less(t, n, upper)
}

func checkRedis(t *testing.T, r *hll.Redis) {
	t.Helper()
	encoded := must(r.MarshalBinary())
	var d hll.Redis
	require.NoError(t, d.UnmarshalBinary(encoded))
	require.True(t, d.Equal(r))
	require.Equal(t, r.Estimate(), d.Estimate())
	require.Equal(t, encoded, must(d.MarshalBinary()))
	require.Equal(t, r.IsEmpty(), r.Estimate() == 0)
}

func TestZeroRedis(t *testing.T) {
	var r hll.Redis
	require.Zero(t, r.Estimate())
	require.True(t, r.IsEmpty())
	require.True(t, r.Equal(hll.NewRedis()))
	require.True(t, r.Equal(r.Clone()))
	require.False(t, r.Equal(nil))
	require.Zero(t, r.SizeBytes())
	require.NoError(t, r.Merge(hll.NewRedis()))
	require.True(t, r.IsEmpty())
	checkRedis(t, &r)
	require.NoError(t, r.Merge(redisWithElements(10)))
	require.Equal(t, uint64(10), r.Estimate())
	require.Equal(t, 1<<14, r.SizeBytes())
	r.Reset()
	require.True(t, r.Equal(hll.NewRedis()))
	require.True(t, r.AddString("a"))
	require.EqualError(t, r.Merge(nil), "hll: incompatible: cannot merge a nil Redis")
	require.ErrorIs(t, r.Merge(nil), hll.ErrIncompatible)
}

// Equal registers must encode to the same string, regardless of the run lengths and cached count in
// the input. Like Redis, the encoder prefers the sparse form when it is small enough.
func TestRedisStringsAreCanonical(t *testing.T) {
	header := func(encoding byte, ops ...byte) []byte {
		return append([]byte{'H', 'Y', 'L', 'L', encoding, 0, 0, 0, 9, 9, 0, 0, 0, 0, 0, 0}, ops...)
	}
	var first []byte
	for _, ops := range [][]byte{
		{0x40, 0x09, 0x84 | 3, 0x84, 0x7f, 0xf0}, // 10 zeros, 5 registers of 2, 16,369 zeros
		{0x09, 0x84, 0x84 | 3, 0x3f, 0x7f, 0xb0},
		{0x00, 0x08, 0x84 | 1, 0x84 | 2, 0x40, 0x00, 0x7f, 0xef},
	} {
		var r hll.Redis
		require.NoError(t, r.UnmarshalBinary(header(1, ops...)))
		encoded := must(r.MarshalBinary())
		require.Len(t, encoded, 16+5)
		if first == nil {
			first = encoded
		}
		require.Equal(t, first, encoded)
	}
	// The sparse form is limited to register values up to 32 and a size of 3,000 bytes.
	dense := header(0, make([]byte, 12288)...)
	dense[16] = 32
	var r hll.Redis
	require.NoError(t, r.UnmarshalBinary(dense))
	require.Len(t, must(r.MarshalBinary()), 16+1+2)
	dense[16] = 33
	require.NoError(t, r.UnmarshalBinary(dense))
	require.Equal(t, dense[16:], must(r.MarshalBinary())[16:])
	grown, isDense := hll.NewRedis(), false
	for i := range 4000 {
		grown.AddString(fmt.Sprint("element-", i))
		if i%20 == 0 {
			size := len(must(grown.MarshalBinary()))
			require.True(t, size == 12304 || size <= 3000 && !isDense, "%d bytes", size)
			isDense = size == 12304
		}
	}
	require.True(t, isDense)
}

func TestRedisDecodeInvalid(t *testing.T) {
	testkit.NotUnderRace(t)
	sparse, dense := redisString(t, 300), redisString(t, 100_000)
	with := func(b []byte, at int, v byte) []byte {
		b = bytes.Clone(b)
		b[at] = v
		return b
	}
	runs := func(ops ...byte) []byte { return append(bytes.Clone(sparse[:16]), ops...) }
	k := redisKind()
	for what, data := range map[string][]byte{
		"wrong magic":                with(sparse, 0, 'h'),
		"encoding 2":                 with(sparse, 4, 2),
		"reserved byte":              with(sparse, 7, 1),
		"register 52":                with(dense, 16, 52),
		"register 63":                with(dense, 12303, 0xfc),
		"dense with trailing byte":   append(bytes.Clone(dense), 0),
		"sparse with trailing byte":  append(bytes.Clone(sparse), 0),
		"dense as sparse":            with(dense, 4, 1),
		"sparse as dense":            with(sparse, 4, 0),
		"too few registers":          runs(0x7f, 0xfe),
		"ZERO run past the end":      runs(0x7f, 0xfe, 0x01),
		"VAL run past the end":       runs(0x7f, 0xfe, 0x81),
		"XZERO run past the end":     runs(0x00, 0x7f, 0xff),
		"half an opcode":             runs(0x7f),
		"runs that overflow 16 bits": runs(bytes.Repeat([]byte{0x7f, 0xff}, 5)...),
		"runs that overflow 31 bits": runs(append(bytes.Repeat([]byte{0x7f, 0xff}, 131_073), 0xff)...),
		"header only":                runs(),
	} {
		requireCorruptRedis(t, k, data, what)
	}
	for _, whole := range [][]byte{sparse, dense} {
		for n := range whole {
			var r hll.Redis
			require.ErrorIs(t, r.UnmarshalBinary(whole[:n]), hll.ErrCorrupt, "truncated to %d bytes", n)
			if n < 400 || n%100 == 0 {
				_, err := r.ReadFrom(bytes.NewReader(whole[:n]))
				require.ErrorIs(t, err, hll.ErrCorrupt)
				end := io.ErrUnexpectedEOF
				if n == 0 {
					end = io.EOF
				}
				require.ErrorIs(t, err, end)
			}
			require.True(t, r.IsEmpty())
		}
	}
	var r hll.Redis
	require.ErrorIs(t, r.UnmarshalText([]byte("no base64!")), hll.ErrCorrupt)
}

func TestRedisEncodings(t *testing.T) {
	r := redisWithElements(40)
	encoded := must(r.MarshalBinary())
	testkit.Golden(t, "testdata/v1/redis.bin", encoded)
	require.Equal(t, "head"+string(encoded), string(must(r.AppendBinary([]byte("head")))))
	var stream bytes.Buffer
	for range 2 {
		n, err := r.WriteTo(&stream)
		require.NoError(t, err)
		require.EqualValues(t, len(encoded), n)
	}
	stream.WriteByte('x')
	for range 2 { // each ReadFrom must consume exactly one encoding
		var got hll.Redis
		n, err := got.ReadFrom(iotest.OneByteReader(&stream))
		require.NoError(t, err)
		require.EqualValues(t, len(encoded), n)
		require.True(t, r.Equal(&got))
	}
	require.Equal(t, 1, stream.Len())
	var got hll.Redis
	require.NoError(t, json.Unmarshal(must(json.Marshal(r)), &got))
	require.True(t, r.Equal(&got))
	failure := errors.New("disk is full")
	_, err := got.ReadFrom(iotest.ErrReader(failure))
	require.ErrorIs(t, err, failure)
	require.True(t, r.Equal(&got))
}

// requireCorruptRedis is like requireCorrupt, but allows ReadFrom to succeed if data is a valid
// Redis string followed by extra bytes.
func requireCorruptRedis(t *testing.T, k kind, data []byte, what string) {
	t.Helper()
	got := k.zero()
	require.NoError(t, got.UnmarshalBinary(must(k.value.MarshalBinary())))
	require.ErrorIs(t, got.UnmarshalBinary(data), hll.ErrCorrupt, what)
	require.True(t, k.equal(k.value, got), what)
	n, err := got.ReadFrom(bytes.NewReader(data))
	if err != nil {
		require.ErrorIs(t, err, hll.ErrCorrupt, what)
		require.True(t, k.equal(k.value, got), what)
	} else {
		require.Less(t, int(n), len(data), what) // ReadFrom stopped before the trailing garbage
	}
}

// The cached count in the header may be wrong, so the decoder must ignore it.
func TestRedisIgnoresCachedCount(t *testing.T) {
	data := redisString(t, 1000)
	for i := range 8 {
		data[8+i] = 0x7f
	}
	var r hll.Redis
	require.NoError(t, r.UnmarshalBinary(data))
	require.Equal(t, uint64(994), r.Estimate())
}

func TestRedisAllocs(t *testing.T) {
	r, i := redisWithElements(1), 0
	key := []byte("element-00000000")
	other := redisWithElements(5000)
	testkit.NoAllocs(t, "Redis", func() {
		binary.LittleEndian.PutUint64(key[8:], uint64(i))
		r.Add(key)
		r.AddString("element-1")
		r.Estimate()
		require.NoError(t, r.Merge(other))
		i++
	})
}

// shortWriter violates the io.Writer contract by reporting a short write without an error.
type shortWriter struct{}

func (shortWriter) Write(p []byte) (int, error) { return len(p) - 1, nil }

func TestRedisWriteToShortWriter(t *testing.T) {
	n, err := hll.NewRedis().WriteTo(shortWriter{})
	require.ErrorIs(t, err, io.ErrShortWrite)
	require.EqualValues(t, 17, n)
}
