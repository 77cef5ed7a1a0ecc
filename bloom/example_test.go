package bloom_test

import (
	"encoding/json"
	"fmt"
	"hash/maphash"
	"log"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/bloom"
)

func ExampleFilter() {
	f, err := bloom.New(1_000_000, 0.01)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("new:", f.AddString("https://example.com/"))
	fmt.Println("new:", f.AddString("https://example.com/"))
	fmt.Println("known:", f.ContainsString("https://example.org/"))
	fmt.Printf("%.2f bits per key\n", float64(f.Bits())/1e6)
	// Output:
	// new: true
	// new: false
	// known: false
	// 10.53 bits per key
}

// AddHash takes any number that identifies the key, such as a row number.
func ExampleFilter_AddHash() {
	f, _ := bloom.New(1000, 0.01)
	for id := range uint64(1000) {
		f.AddHash(id)
	}
	fmt.Println(f.ContainsHash(999), f.ContainsHash(123_456))
	// Output: true false
}

func ExampleFilter_ContainsHashes() {
	f, _ := bloom.New(1000, 0.001)
	f.AddHashes([]uint64{2, 3, 5, 7})
	present := make([]bool, 6)
	n := f.ContainsHashes(present, []uint64{2, 3, 4, 5, 6, 7})
	fmt.Println(n, present)
	// Output: 4 [true true false true false true]
}

// This example merges two daily filters. Each is sized for the keys from both days.
func ExampleFilter_Merge() {
	monday, err := bloom.New(1000, 0.01)
	tuesday, err2 := bloom.New(1000, 0.01)
	if err != nil || err2 != nil {
		log.Fatal(err, err2)
	}
	monday.AddString("ann")
	tuesday.AddString("bob")

	if err := monday.Merge(tuesday); err != nil {
		log.Fatal(err)
	}
	fmt.Println(monday.ContainsString("ann"), monday.ContainsString("bob"), monday.ContainsString("cyd"))
	// Output: true true false
}

// Use a secret if keys come from untrusted clients, who could otherwise craft false positives.
func ExampleFilter_hostileKeys() {
	secret := distkit.Secret([]byte("from crypto/rand")) // 16 random bytes from your configuration
	f, err := bloom.New(1000, 0.01, bloom.WithSecret(secret))
	if err != nil {
		log.Fatal(err)
	}
	f.AddString("ann")
	fmt.Println(f.ContainsHash(secret.HashString("ann"))) // hash once for all structures with this secret

	// A filter that never leaves this process can use maphash instead.
	seed := maphash.MakeSeed()
	g, err := bloom.New(1000, 0.01)
	if err != nil {
		log.Fatal(err)
	}
	g.AddHash(maphash.String(seed, "bob"))
	fmt.Println(g.ContainsHash(maphash.String(seed, "bob")))
	// Output:
	// true
	// true
}

// This example stores a filter in a file.
func ExampleFilter_WriteTo() {
	dir, err := os.MkdirTemp("", "bloom")
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	path := filepath.Join(dir, "seen.bloom")
	f, err := bloom.New(1000, 0.01)
	if err != nil {
		log.Fatal(err)
	}
	f.AddString("ann")

	save := func() error {
		file, err := os.Create(path)
		if err != nil {
			return err
		}
		if _, err := f.WriteTo(file); err != nil {
			_ = file.Close()
			return err
		}
		return file.Close()
	}
	load := func() (*bloom.Filter, error) {
		file, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		loaded := new(bloom.Filter)
		_, err = loaded.ReadFrom(file)
		return loaded, err
	}

	if err := save(); err != nil {
		log.Fatal(err)
	}
	loaded, err := load()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(loaded.ContainsString("ann"), loaded.ContainsString("bob"))
	// Output: true false
}

func ExampleFilter_MarshalText() {
	type segment struct {
		Name string
		Keys *bloom.Filter
	}
	f, _ := bloom.New(3, 0.1)
	f.AddString("ann")
	text, _ := json.Marshal(segment{"000001", f})

	var s segment
	err := json.Unmarshal(text, &s)
	fmt.Println(err, s.Keys.ContainsString("ann"), s.Keys.ContainsString("bob"))
	// Output: <nil> true false
}

// This example round-trips the bitset of a Parquet column chunk's filter, without the header.
func ExampleFromParquet() {
	f, _ := bloom.NewParquet(1000, 0.01)
	f.AddString("ann")
	bitset, _ := f.AppendParquet(nil)

	g, err := bloom.FromParquet(bitset)
	fmt.Println(err, g.ContainsString("ann"), g.ContainsString("bob"))
	// Output: <nil> true false
}

// When several goroutines add the same new key, at least one of them sees it as new.
func ExampleConcurrent() {
	seen, err := bloom.NewConcurrent(1_000_000, 0.001)
	if err != nil {
		log.Fatal(err)
	}
	var wg sync.WaitGroup
	var fresh atomic.Int64
	for range 4 {
		wg.Go(func() {
			for id := range uint64(1000) {
				if seen.AddHash(id) {
					fresh.Add(1)
				}
			}
		})
	}
	wg.Wait()
	fmt.Println(fresh.Load() >= 1000, seen.ContainsHash(999), seen.ContainsHash(1000))
	fmt.Println(seen.Snapshot().ContainsHash(999))
	// Output:
	// true true false
	// true
}

// A View queries a serialized filter in place, such as in a memory-mapped file or a cache.
func ExampleOpenView() {
	f, _ := bloom.New(1000, 0.01)
	f.AddString("ann")
	encoded, _ := f.MarshalBinary()

	v, err := bloom.OpenView(encoded)
	fmt.Println(err, v.ContainsString("ann"), v.ContainsString("bob"))
	fmt.Println(v.Verify())
	// Output:
	// <nil> true false
	// <nil>
}

// If the number of keys is unknown, create an oversized filter and compact it afterward.
func ExampleFilter_Compact() {
	f, err := bloom.New(10_000_000, 0.01)
	if err != nil {
		log.Fatal(err)
	}
	for id := range uint64(200_000) {
		f.AddHash(id)
	}
	small := f.Compact(0.01)
	fmt.Println(f.Bits()/small.Bits(), "times smaller, false-positive rate below 1%:", small.EstimatedFPR() <= 0.01)
	// Output: 32 times smaller, false-positive rate below 1%: true
}

// Classic supports lower false-positive rates than Filter.
func ExampleClassic() {
	c, err := bloom.NewClassic(1_000_000, 1e-9)
	if err != nil {
		log.Fatal(err)
	}
	c.AddString("ann")
	fmt.Println(c.ContainsString("ann"), c.ContainsString("bob"))
	fmt.Printf("%.1f bits per key, K %d\n", float64(c.Bits())/1e6, c.K())
	// Output:
	// true false
	// 43.1 bits per key, K 30
}

// This example tracks the keys in a cache, removing them from the filter as they are evicted.
func ExampleCounting() {
	cached, err := bloom.NewCounting(1000, 0.001)
	if err != nil {
		log.Fatal(err)
	}
	cached.AddString("ann")
	fmt.Println(cached.ContainsString("ann"))
	cached.RemoveString("ann")
	fmt.Println(cached.ContainsString("ann"))
	// Output:
	// true
	// false
}

// This example builds a filter for the keys in an immutable file.
func ExampleNewStatic() {
	var hashes []uint64
	for id := range uint64(1_000_000) {
		hashes = append(hashes, id)
	}
	s, err := bloom.NewStatic(hashes, 0.01)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(s.ContainsHash(999_999), s.ContainsHash(1_000_000))
	fmt.Printf("%.2f bits per key at %.2f%%\n", float64(s.Bits())/1e6, 100*s.Rate())
	// Output:
	// true false
	// 7.91 bits per key at 0.78%
}

// A Scalable grows with the number of keys.
func ExampleScalable() {
	s, _ := bloom.NewScalable(1000, 0.01)
	for id := range uint64(100_000) {
		s.AddHash(id)
	}
	fmt.Println(s.Layers(), s.EstimatedFPR() < 0.01, s.ContainsHash(99_999))
	// Output: 7 true true
}

// This example computes the size of a Static filter for 200 million keys.
func ExampleMemory() {
	bytes, err := bloom.Memory(bloom.KindStatic, 200_000_000, 0.0005)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(bytes/1_000_000, "MB")
	// Output: 309 MB
}

// This crawler fetches each page at most once per day.
func ExampleRotating_crawler() {
	fetched, err := bloom.NewRotating(1_000_000, 0.001, bloom.WithWindow(24*time.Hour))
	if err != nil {
		log.Fatal(err)
	}
	for _, url := range []string{"/news", "/about", "/news"} {
		if fetched.ContainsString(url) {
			continue
		}
		fmt.Println("fetch", url)
		fetched.AddString(url)
	}
	encoded, err := fetched.MarshalBinary() // save this to survive restarts
	if err != nil {
		log.Fatal(err)
	}
	restored := new(bloom.Rotating)
	fmt.Println(restored.UnmarshalBinary(encoded), restored.ContainsString("/news"))
	// Output:
	// fetch /news
	// fetch /about
	// <nil> true
}

// Drop messages that were seen in the last ten minutes.
func ExampleRotating() {
	seen, err := bloom.NewRotating(100_000, 0.001, bloom.WithWindow(10*time.Minute))
	if err != nil {
		log.Fatal(err)
	}
	noon := time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC)
	for _, minute := range []int{0, 1, 30} {
		if seen.AddStringAt(noon.Add(time.Duration(minute)*time.Minute), "message 1") {
			fmt.Println("minute", minute, "process it")
		} else {
			fmt.Println("minute", minute, "drop it")
		}
	}
	// Output:
	// minute 0 process it
	// minute 1 drop it
	// minute 30 process it
}
