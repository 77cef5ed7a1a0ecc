package httpquorum_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
)

// Node b is down during a write. Node d keeps the write for it, and hands it over when b is
// back.
func Example() {
	nodes := startCluster("a", "b", "c", "d")
	defer nodes.close()
	client, err := httpquorum.NewClient(nodes.url)
	if err != nil {
		panic(err)
	}
	c, err := quorum.New(3, 2, 2, quorum.WithSloppy(1))
	if err != nil {
		panic(err)
	}
	ctx := context.Background()
	prefs := []string{"a", "b", "c", "d"}

	nodes.set("b", true)
	_, err = quorum.Write(ctx, c, prefs, client.Write("cart", []byte("1 milk")))
	fmt.Println("write:", err)
	res, err := quorum.Read(ctx, c, prefs, client.Read("cart", newer))
	fmt.Printf("read: %s %v\n", res.Value, err)

	_ = c.Close(ctx) // the write has reached d
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go httpquorum.HandOff(ctx, client, nodes.hints["d"], 10*time.Millisecond)
	nodes.set("b", false)
	for nodes.hints["d"].Stats().Hints > 0 {
		time.Sleep(time.Millisecond)
	}
	value, _ := nodes.stores["b"].Get(ctx, "cart")
	fmt.Printf("b has: %s\n", value)

	// Output:
	// write: <nil>
	// read: 1 milk <nil>
	// b has: 1 milk
}

func ExampleHandler() {
	store := &memory{values: map[string][]byte{"cart": []byte("1 milk")}}
	handler, err := httpquorum.NewHandler("a", store, nil)
	if err != nil {
		panic(err)
	}
	server := httptest.NewServer(handler)
	defer server.Close()
	resp, err := http.Get(server.URL + "?key=cart&owner=a")
	if err != nil {
		panic(err)
	}
	defer resp.Body.Close()
	value, _ := io.ReadAll(resp.Body)
	fmt.Println(resp.StatusCode, string(value))
	// Output: 200 1 milk
}

func ExampleClient() {
	nodes := startCluster("a")
	defer nodes.close()
	client, err := httpquorum.NewClient(nodes.url, httpquorum.WithTimeout(time.Second))
	if err != nil {
		panic(err)
	}
	ctx := context.Background()
	a := quorum.Target{Node: "a", Owner: "a"}
	fmt.Println(client.Put(ctx, a, "cart", []byte("1 milk")))
	value, err := client.Get(ctx, a, "cart")
	fmt.Println(string(value), err)
	// Output:
	// <nil>
	// 1 milk <nil>
}

func ExampleStatusError() {
	nodes := startCluster("a")
	defer nodes.close()
	client, err := httpquorum.NewClient(nodes.url)
	if err != nil {
		panic(err)
	}
	err = client.Put(context.Background(), quorum.Target{Node: "a", Owner: "a"}, "cart", make([]byte, 2<<20))
	var status *httpquorum.StatusError
	if errors.As(err, &status) {
		fmt.Println(status.Node, status.Code, status.Text)
	}
	// Output: a 413 value is too large: more than 1048576 bytes
}

func ExampleTrace() {
	nodes := startCluster("a")
	defer nodes.close()
	client, err := httpquorum.NewClient(nodes.url)
	if err != nil {
		panic(err)
	}
	c, err := quorum.New(1, 1, 1)
	if err != nil {
		panic(err)
	}
	ctx, trace := httpquorum.WithTrace(context.Background())
	_, err = quorum.Read(ctx, c, []string{"a"}, client.Read("cart", newer))
	fmt.Println(err)
	for _, attempt := range trace.Attempts() {
		fmt.Println(attempt.Method, attempt.Target.Node, attempt.Status)
	}
	// Output:
	// <nil>
	// GET a 204
}
