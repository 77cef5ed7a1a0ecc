package input

import (
	"fmt"
	"net/netip"
	"strings"
	"time"
)

// Access is a line of a web server's access log.
type Access struct {
	Client       string
	Time         time.Time
	Method, Path string // empty if the client sent no valid request
}

// ParseAccess parses a line in the Common or Combined Log Format. A virtual host or the prefix of
// a log collector may stand before the client.
func ParseAccess(line string) (a Access, err error) {
	who, rest, _ := strings.Cut(line, " [")
	stamp, rest, _ := strings.Cut(rest, "]")
	a.Time, err = time.Parse("02/Jan/2006:15:04:05 -0700", stamp)
	if err != nil {
		return a, fmt.Errorf("line is %.60q, want the Common or Combined Log Format, with a time such as [01/May/2026:10:00:00 +0000]", line)
	}
	a.Client = client(strings.Fields(who))
	if a.Client == "" || a.Client == "-" {
		return a, fmt.Errorf("cannot tell the client in %.60q, want the Common or Combined Log Format: client, ident and user", who)
	}
	_, rest, _ = strings.Cut(rest, `"`)
	request, _, _ := strings.Cut(rest, `"`)
	if method, target, ok := strings.Cut(request, " "); ok && strings.Trim(method, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") == "" {
		a.Method = method
		a.Path, _, _ = strings.Cut(target, " ")
	}
	return a, nil
}

// client picks the client from the fields before the time, or returns "" if that is ambiguous.
func client(fields []string) string {
	if len(fields) == 3 && (fields[1] == "-" || !isAddress(fields[1])) {
		if withPort, err := netip.ParseAddrPort(fields[0]); err == nil {
			return withPort.Addr().String()
		}
		return fields[0]
	}
	var addresses []string
	for _, field := range fields {
		if address, more := strings.CutSuffix(field, ","); isAddress(address) {
			addresses = append(addresses, address)
			if more { // a list from X-Forwarded-For, which begins with the client
				break
			}
		}
	}
	switch {
	case len(addresses) == 1:
		return addresses[0]
	case len(addresses) == 0 && len(fields) == 4 && fields[1] != "-": // a virtual host, and a client by name
		return fields[1]
	}
	return ""
}

func isAddress(s string) bool {
	_, err := netip.ParseAddr(s)
	return err == nil
}
