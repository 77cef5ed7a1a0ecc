package main

import (
	"fmt"
	"log"

	"github.com/distkit/distkit/bloom"
)

func main() {
	f, err := bloom.New(1_000_000, 0.01)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("new:", f.AddString("https://example.com/"))
	fmt.Println("new:", f.AddString("https://example.com/"))
	fmt.Println("known:", f.ContainsString("https://example.org/"))
	fmt.Printf("%.2f bits a key\n", float64(f.Bits())/1e6)
}
