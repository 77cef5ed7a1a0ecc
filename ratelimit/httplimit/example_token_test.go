package httplimit_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/ratelimit/httplimit"
)

// Each attempt gets a current access token, and the job waits while the token server is down.
func ExampleWithToken() {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		fmt.Println("server got:", r.Header.Get("Authorization"))
	}))
	defer server.Close()
	var calls atomic.Int64
	token := func(context.Context) (string, error) { // stands in for an oauth2.TokenSource
		if calls.Add(1) == 1 {
			return "", errors.New("token server is down")
		}
		return "t0k3n", nil
	}

	client := httplimit.NewBatchClient(&http.Client{Timeout: 30 * time.Second}, time.Hour, httplimit.WithToken(server.URL, token))
	resp, err := client.Post(server.URL+"/items", "text/plain", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer resp.Body.Close()
	fmt.Println("client got:", resp.Status)
	// Output:
	// server got: Bearer t0k3n
	// client got: 200 OK
}
