package main

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// resolveAddresses validates the address flags, and converts them to the IP addresses that
// memberlist requires.
func (o *options) resolveAddresses() (err error) {
	o.http, err = loopbackAddress("-http", o.http)
	if err != nil {
		return err
	}
	o.gossip, err = loopbackAddress("-gossip", o.gossip)
	if err != nil || o.at == "" {
		return err
	}
	o.at, err = loopbackAddress("-at", o.at)
	return err
}

// loopbackAddress returns a flag's value as a loopback IP address and port.
func loopbackAddress(flag, value string) (string, error) {
	host, port, err := net.SplitHostPort(value)
	if err != nil {
		return "", fmt.Errorf("%s is %q, want address:port", flag, value)
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return "", fmt.Errorf("%s is %q, want a port from 0 to 65535", flag, value)
	}
	if strings.EqualFold(host, "localhost") {
		host = "127.0.0.1"
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return "", fmt.Errorf("%s is %q, want localhost or a loopback IP address before the port", flag, value)
	}
	if !ip.IsLoopback() {
		return "", fmt.Errorf("%s is %q, want a loopback address: there is no authentication", flag, value)
	}
	return net.JoinHostPort(host, port), nil
}
