package gateway

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/distkit/distkit/ratelimit/httplimit"
)

// maxBodySize is the maximum body size in bytes when the rate limit key is a form or JSON field.
const maxBodySize = 64 << 10

// keyFunc returns a function that extracts a request's rate limit key. per is one of
//
//	ip            the client's IP address, or its /64 network for IPv6
//	header:NAME   a header value; for Host, the lowercased name without a port or trailing dot
//	cookie:NAME   a cookie value
//	form:FIELD    a field in a URL-encoded body, lowercased and trimmed
//	json:FIELD    a string field in a JSON object, lowercased and trimmed
//	all           one key for all requests
//
// or several of these joined by plus signs, as in ip+form:user. A request without a key is rejected
// with status 400.
func keyFunc(per string, trust []netip.Prefix) (httplimit.KeyFunc, error) {
	var keys []httplimit.KeyFunc
	for part := range strings.SplitSeq(per, "+") {
		kind, name, named := strings.Cut(part, ":")
		kind = strings.ToLower(strings.TrimSpace(kind))
		name = strings.TrimSpace(name)
		needsName := kind != "ip" && kind != "all"
		if named != needsName || named && name == "" {
			return nil, badKey(per)
		}
		if (kind == "header" || kind == "cookie") && (&http.Cookie{Name: name}).Valid() != nil { // header and cookie names have the same syntax
			return nil, fmt.Errorf("per is %q, but no request has a %s named %q", per, kind, name)
		}
		switch kind {
		case "ip":
			keys = append(keys, httplimit.KeyByIP(trust...))
		case "header":
			key := httplimit.KeyByHeader(name)
			if strings.EqualFold(name, "Host") { // net/http moves this header to Request.Host
				key = keyByHost
			}
			keys = append(keys, key)
		case "cookie":
			keys = append(keys, httplimit.KeyByCookie(name))
		case "form":
			keys = append(keys, keyByField(name, "application/x-www-form-urlencoded", formField))
		case "json":
			keys = append(keys, keyByField(name, "application/json", jsonField))
		case "all":
			keys = append(keys, func(*http.Request) (string, error) { return "", nil })
		default:
			return nil, badKey(per)
		}
	}
	if len(keys) == 1 {
		return keys[0], nil
	}
	return httplimit.Join(keys...), nil
}

// keyByHost returns the request's host without its case, port and trailing dots, which backends ignore.
func keyByHost(r *http.Request) (string, error) {
	host := strings.ToLower(r.Host)
	if address, _, ok := strings.Cut(host, "]"); ok && host[0] == '[' {
		return address + "]", nil
	}
	name, _, _ := strings.Cut(host, ":")
	return strings.TrimRight(name, "."), nil
}

func badKey(per string) error {
	return fmt.Errorf("per is %q, want ip, header:NAME, cookie:NAME, form:FIELD, json:FIELD or all, or several joined by +", per)
}

// keyByField returns a KeyFunc that uses a body field as the key, and restores the body for the
// backend. It ignores case and surrounding spaces, because servers often do the same for account
// names.
func keyByField(name, mediaType string, field func(body []byte, name string) (string, error)) httplimit.KeyFunc {
	return func(r *http.Request) (string, error) {
		got, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
		if !strings.EqualFold(strings.TrimSpace(got), mediaType) {
			return "", fmt.Errorf("content type is %.100q, want %s", got, mediaType)
		}
		body, err := io.ReadAll(io.LimitReader(r.Body, maxBodySize+1))
		if err != nil { // do not wrap err, which may reveal internal addresses to the client
			return "", fmt.Errorf("body cannot be read after %d bytes", len(body))
		}
		if len(body) > maxBodySize {
			return "", fmt.Errorf("body exceeds %d bytes", maxBodySize)
		}
		r.Body = struct {
			io.Reader
			io.Closer
		}{bytes.NewReader(body), r.Body}
		value, err := field(body, name)
		if err != nil {
			return "", err
		}
		value = strings.ToLower(strings.TrimSpace(value))
		if value == "" {
			return "", fmt.Errorf("field %s is missing", name)
		}
		return value, nil
	}
}

func formField(body []byte, name string) (string, error) {
	values, err := url.ParseQuery(string(body))
	if err != nil {
		return "", errors.New("body is not a form")
	}
	if len(values[name]) > 1 { // ambiguous: backends differ in which value they use
		return "", fmt.Errorf("field %s is repeated", name)
	}
	return values.Get(name), nil
}

// jsonField returns a top-level string field of a JSON object. It scans tokens in order to reject
// duplicate fields: decoding into a map would keep the last value, while the backend might use the
// first.
func jsonField(body []byte, name string) (value string, err error) {
	d := json.NewDecoder(bytes.NewReader(body))
	if open, err := d.Token(); err != nil || open != json.Delim('{') {
		return "", errors.New("body is not a JSON object")
	}
	found := 0
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return "", errors.New("body is not a JSON object")
		}
		var field any
		if err := d.Decode(&field); err != nil {
			return "", errors.New("body is not a JSON object")
		}
		if strings.EqualFold(key.(string), name) { // case-insensitive, like encoding/json
			found++
			value, _ = field.(string)
		}
	}
	if found > 1 {
		return "", fmt.Errorf("field %s is repeated", name)
	}
	return value, nil
}
