package redisserver

import (
	"bytes"
	"io"
	"net"
	"sync"
	"time"

	"github.com/distkit/distkit/bench/bar"
)

const latency = time.Millisecond

// RemoteAddress returns the address of a proxy that adds 1 ms to each round trip to the server at
// [Address]. The proxy runs until the process exits.
var RemoteAddress = sync.OnceValue(func() string {
	l := bar.Must(net.Listen("tcp", "127.0.0.1:0"))
	go func() {
		for {
			client := bar.Must(l.Accept())
			server := bar.Must(net.Dial("tcp", Address()))
			go copyDelayed(server, client)
			go func() {
				defer client.Close()
				_, _ = io.Copy(client, server) // ends when either side closes
			}()
		}
	}()
	return l.Addr().String()
})

// copyDelayed forwards each chunk after the latency. It keeps reading in the meantime, so the delay
// does not limit throughput.
func copyDelayed(dst, src net.Conn) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan chunk, 1024)
	defer close(inFlight)
	go func() {
		defer dst.Close()
		for c := range inFlight {
			time.Sleep(time.Until(c.due))
			_, _ = dst.Write(c.data) // the other direction notices a failure
		}
	}()
	buffer := make([]byte, 32<<10)
	for {
		n, err := src.Read(buffer)
		if err != nil {
			return
		}
		inFlight <- chunk{bytes.Clone(buffer[:n]), time.Now().Add(latency)}
	}
}
