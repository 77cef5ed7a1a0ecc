package httpquorum_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
)

// A transport of your own, as mutual TLS needs it.
func ExampleWithHTTPClient() {
	handler, err := httpquorum.NewHandler("a", &memory{values: map[string][]byte{"cart": []byte("1 milk")}}, nil)
	if err != nil {
		panic(err)
	}
	server := httptest.NewTLSServer(handler)
	defer server.Close()
	tlsConfig := server.Client().Transport.(*http.Transport).TLSClientConfig

	transport := &http.Transport{
		TLSClientConfig:     tlsConfig,
		DialContext:         (&net.Dialer{Timeout: 2 * time.Second}).DialContext,
		TLSHandshakeTimeout: 5 * time.Second,
		MaxConnsPerHost:     4096, // far above the calls in progress
		MaxIdleConnsPerHost: 4096,
		IdleConnTimeout:     15 * time.Second,
		ForceAttemptHTTP2:   true,
		HTTP2:               &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 5 * time.Second},
	}
	client, err := httpquorum.NewClient(func(string) string { return server.URL },
		httpquorum.WithHTTPClient(&http.Client{Transport: transport}))
	if err != nil {
		panic(err)
	}
	defer client.CloseIdleConnections()

	value, err := client.Get(context.Background(), quorum.Target{Node: "a", Owner: "a"}, "cart")
	fmt.Println(string(value), err)
	// Output: 1 milk <nil>
}
