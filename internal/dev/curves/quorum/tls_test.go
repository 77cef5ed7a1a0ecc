package quorum

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
)

// tlsSetup holds a cluster's TLS settings. All nodes share one certificate.
type tlsSetup struct {
	http2       bool
	certificate tls.Certificate
	roots       *x509.CertPool
}

const serverName = "replica"

func newTLSSetup(http2 bool) *tlsSetup {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{DNSNames: []string{serverName}, NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		panic(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		panic(err)
	}
	s := &tlsSetup{http2, tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, x509.NewCertPool()}
	s.roots.AddCert(leaf)
	return s
}

func (s *tlsSetup) configure(server *http.Server) {
	server.TLSConfig = &tls.Config{Certificates: []tls.Certificate{s.certificate}}
	server.ErrorLog = log.New(io.Discard, "", 0) // silence errors for abandoned handshakes
	server.Protocols = new(http.Protocols)
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetHTTP2(s.http2)
}

func (s *tlsSetup) client() *tls.Config { return &tls.Config{RootCAs: s.roots, ServerName: serverName} }

// recommendedTransport returns the transport from httpquorum's ExampleWithHTTPClient, modified to dial the
// simulated network.
func recommendedTransport(t *testing.T, w *curves.World, tlsConfig *tls.Config) *http.Transport {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		return w.Dial(ctx, network, address)
	}
	transport := &http.Transport{
		TLSClientConfig:     tlsConfig,
		DialContext:         dial,
		TLSHandshakeTimeout: 5 * time.Second,
		MaxConnsPerHost:     4096,
		MaxIdleConnsPerHost: 256,
		IdleConnTimeout:     90 * time.Second,
		ForceAttemptHTTP2:   true,
		HTTP2:               &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 5 * time.Second},
	}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}
