package blob_test

import (
	"bytes"
	"fmt"

	"github.com/distkit/distkit/merkle/blob"
)

// Publish a file's descriptor, then verify the file chunk by chunk.
func Example() {
	file := bytes.Repeat([]byte("0123456789abcdef"), 4096)
	b, err := blob.New()
	if err != nil {
		panic(err)
	}
	if _, err := b.ReadFrom(bytes.NewReader(file)); err != nil {
		panic(err)
	}
	d := b.Sum()
	fmt.Println(d.Chunks(), "chunks of", d.ChunkSize, "bytes, root", d.Root.String()[:16])

	v, err := blob.NewVerifier(d) // on the receiver, which trusts d
	if err != nil {
		panic(err)
	}
	for _, chunk := range []uint64{2, 0, 3, 1} { // in any order
		start, end := d.Bounds(chunk)
		proof, err := b.ProofFor(chunk, v.Known) // on the sender
		if err != nil {
			panic(err)
		}
		fmt.Println("chunk", chunk, "proof length:", len(proof), "error:", v.Verify(chunk, file[start:end], proof))
	}
	fmt.Println("done:", v.Done())
	// Output:
	// 4 chunks of 16384 bytes, root a3c2c72ab4cd48c9
	// chunk 2 proof length: 2 error: <nil>
	// chunk 0 proof length: 1 error: <nil>
	// chunk 3 proof length: 0 error: <nil>
	// chunk 1 proof length: 0 error: <nil>
	// done: true
}

// Compute a file's BitTorrent v2 pieces root.
func ExampleBlob_bitTorrent() {
	b, err := blob.New(blob.WithProfile(blob.BitTorrentV2))
	if err != nil {
		panic(err)
	}
	fmt.Fprint(b, "The quick brown fox jumps over the lazy dog")
	fmt.Println(b.Sum().Root)
	// Output:
	// d7a8fbb307d7809469ca9abcb0082e4f8d5651e46d3cdb762d02d0bf37c9e592
}

// A corrupt chunk is rejected and remains missing.
func ExampleVerifier() {
	file := make([]byte, 3000)
	b, err := blob.New(blob.WithChunkSize(1 << 10))
	if err != nil {
		panic(err)
	}
	b.Write(file)
	v, err := blob.NewVerifier(b.Sum())
	if err != nil {
		panic(err)
	}
	proof, _ := b.Proof(0, 2) // one proof for two chunks
	corrupt := bytes.Clone(file[:2048])
	corrupt[1000] = 1
	fmt.Println(v.Verify(0, corrupt, proof))
	fmt.Println(v.Verify(0, file[:2048], proof))
	for first, n := range v.Missing() {
		fmt.Println("missing:", n, "starting at chunk", first)
	}
	// Output:
	// blob: hashes of chunks 0 to 1 do not match the verified ones above them: merkle: proof does not verify
	// <nil>
	// missing: 1 starting at chunk 2
}

// Given a trusted ID, such as one from a signed page, you can accept the descriptor from any
// source.
func ExampleDescriptor() {
	b, err := blob.New()
	if err != nil {
		panic(err)
	}
	fmt.Fprint(b, "hello")
	id := b.Sum().ID()
	encoded, _ := b.Sum().MarshalBinary()

	var d blob.Descriptor
	if err := d.UnmarshalBinary(encoded); err != nil {
		panic(err)
	}
	fmt.Println(d.ID() == id, d.Profile, d.Size)
	// Output:
	// true RFC9162 5
}
