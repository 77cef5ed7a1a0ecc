// Package proxies tests httplimit and grpclimit behind real Caddy and Traefik servers, with the settings in
// https://github.com/distkit/distkit/blob/main/docs/ratelimit/http.md#behind-a-load-balancer.
package proxies
