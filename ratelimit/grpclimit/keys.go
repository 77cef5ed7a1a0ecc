package grpclimit

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/distkit/distkit/ratelimit/internal/clientip"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// KeyFunc returns the key under which a call of method is counted. If it returns an error, the call
// ends with its text and the code of WithKeyCode, even with WithFailOpen. An error that is a status
// keeps its code. On a client, the incoming metadata of ctx is the outgoing metadata of the call.
type KeyFunc func(ctx context.Context, method string) (string, error)

// KeyByPeer counts the calls to a server by the client's address without its port, under the same
// keys as httplimit.KeyByIP. An IPv6 address counts with all others of its /64. A peer without an IP
// address, such as one on a unix socket, counts as 127.0.0.1. If a trusted proxy sent the call, the
// key is the rightmost address in x-forwarded-for that does not belong to a trusted proxy.
func KeyByPeer(trusted ...netip.Prefix) KeyFunc { return ClientIP{Trusted: trusted}.key() }

// ClientIP configures [KeyByClientIP]. It has the same fields as httplimit.ClientIP.
type ClientIP struct {
	Trusted    []netip.Prefix // the proxies whose Header is read
	Header     string         // x-forwarded-for by default, forwarded, or one with a single address
	IPv6Prefix int            // the bits of an IPv6 address that identify a client; 64 by default
}

// KeyByClientIP is [KeyByPeer] with another header or another length of IPv6 prefixes.
func KeyByClientIP(c ClientIP) (KeyFunc, error) {
	if err := clientip.Check("grpclimit", c.Trusted, c.Header, c.IPv6Prefix); err != nil {
		return nil, err
	}
	return c.key(), nil
}

func (c ClientIP) key() KeyFunc {
	finder := clientip.New(c.Trusted, c.Header, c.IPv6Prefix)
	return func(ctx context.Context, _ string) (string, error) {
		p, ok := peer.FromContext(ctx)
		if !ok || p.Addr == nil {
			return "", errors.New("grpclimit: the call has no peer, want one to a server")
		}
		key, err := finder.Key(ipOf(p.Addr), func(header string) []string { return metadata.ValueFromIncomingContext(ctx, header) })
		if err != nil {
			return "", fmt.Errorf("grpclimit: %w", err)
		}
		return key, nil
	}
}

// ipOf returns the IP address of a peer, or clientip.Local if it has none.
func ipOf(addr net.Addr) netip.Addr {
	switch a := addr.(type) {
	case *net.TCPAddr:
		if ip, ok := netip.AddrFromSlice(a.IP); ok {
			return ip
		}
	case *net.UnixAddr: // the client chooses the name of its socket, which may look like an address
	default:
		if ip, err := clientip.Parse(a.String()); err == nil {
			return ip
		}
	}
	return clientip.Local
}

// KeyByMetadata counts calls by a value of their metadata, such as an API key. A call without one,
// or with several, has no key. Check the value in an earlier interceptor or with a
// ratelimit.Plans: a client that may choose any value gets a new limit with each one.
func KeyByMetadata(name string) KeyFunc {
	name = strings.ToLower(strings.TrimSpace(name))
	return func(ctx context.Context, _ string) (string, error) {
		values := metadata.ValueFromIncomingContext(ctx, name)
		if len(values) != 1 || values[0] == "" {
			return "", fmt.Errorf("grpclimit: metadata %s has %d values, want one that is not empty", name, len(values))
		}
		return values[0], nil
	}
}

// KeyByMethod counts the calls of all clients together, by their full method name.
func KeyByMethod() KeyFunc {
	return func(_ context.Context, method string) (string, error) { return method, nil }
}

// Join counts calls by several keys together, such as an account and the method. Different lists of
// keys never give the same joined key, because it contains their lengths. If one of the functions
// is nil, so is the result, which WithKey refuses.
func Join(keys ...KeyFunc) KeyFunc {
	if slices.ContainsFunc(keys, func(key KeyFunc) bool { return key == nil }) {
		return nil
	}
	keys = slices.Clone(keys)
	return func(ctx context.Context, method string) (string, error) {
		b := make([]byte, 0, 128)
		for _, key := range keys {
			k, err := key(ctx, method)
			if err != nil {
				return "", err
			}
			b = strconv.AppendInt(b, int64(len(k)), 10)
			b = append(append(b, ':'), k...)
		}
		return string(b), nil
	}
}
