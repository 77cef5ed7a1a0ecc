package main

import (
	"embed"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync"
	"time"

	"github.com/distkit/distkit/examples/internal/upload"
	"github.com/distkit/distkit/examples/internal/wire"
)

//go:embed web
var webFiles embed.FS

// dashboard is the web server. It serves the static files, streams the cluster state four times per
// second, handles the buttons' commands, and proxies /v1 to a running node.
type dashboard struct {
	cluster *Cluster
	driver  *driver
	server  *http.Server
	addr    string
	done    sync.WaitGroup
	closing chan struct{} // closed by Close

	mu        sync.Mutex
	step      step
	lastAudit auditResult // the result of the last audit
	audited   time.Time   // when lastAudit was computed

	commands sync.Mutex // held while a command runs
	takeOver func()     // stops the script and waits for it to return
}

func serveDashboard(addr string, c *Cluster, d *driver, takeOver func()) (*dashboard, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("-addr is %q: %w", addr, err)
	}
	files, err := fs.Sub(webFiles, "web")
	if err != nil {
		return nil, err
	}
	p := &dashboard{cluster: c, driver: d, takeOver: takeOver, addr: l.Addr().String(), closing: make(chan struct{})}
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServerFS(files))
	mux.HandleFunc("GET /ring", p.serveRing)
	mux.HandleFunc("GET /state", p.serveState)
	mux.HandleFunc("GET /events", p.serveEvents)
	// Accept the key as a query parameter, since browsers normalize "." and ".." in paths.
	mux.HandleFunc("GET /key", func(w http.ResponseWriter, r *http.Request) { p.serveKey(w, r.FormValue("key")) })
	mux.HandleFunc("GET /source/{panel}", serveSource)
	mux.HandleFunc("GET /guarantee", p.serveGuarantee)
	mux.HandleFunc("POST /admin/kill/{node}", p.command(func(name string) error { return ensureStopped(c, name) }))
	mux.HandleFunc("POST /admin/revive/{node}", p.command(func(name string) error { return ensureRunning(c, name) }))
	mux.HandleFunc("POST /admin/partition/{node}", p.command(c.Isolate))
	mux.HandleFunc("POST /admin/heal", p.command(func(string) error {
		c.Heal()
		return nil
	}))
	mux.HandleFunc("POST /admin/levels", p.serveLevels)
	mux.HandleFunc("/v1/", p.proxyToAnyNode)
	p.server = &http.Server{Handler: sameOriginOnly(p.serveKeys(mux)), ReadHeaderTimeout: 5 * time.Second}
	p.done.Go(func() { p.server.Serve(l) })
	return p, nil
}

// sameOriginOnly rejects cross-origin commands and sets a Content Security Policy that keeps the
// dashboard from loading anything from other sites.
func sameOriginOnly(h http.Handler) http.Handler {
	h = http.NewCrossOriginProtection().Handler(h)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src 'self'")
		h.ServeHTTP(w, r)
	})
}

func (p *dashboard) URL() string { return "http://" + p.addr + "/" }

// ShowStep sets the step that the dashboard displays.
func (p *dashboard) ShowStep(s step) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.step = s
}

func (p *dashboard) Close() error {
	close(p.closing) // ends the event streams
	err := p.server.Close()
	p.done.Wait()
	p.commands.Lock() // wait for a running command, so that a node it starts is stopped with the rest
	defer p.commands.Unlock()
	return err
}

// serveKeys handles GET /key/KEY, proxies /v1/kv/KEY to a running node, and passes all other
// requests to next. These routes bypass ServeMux, which would redirect a key containing "//" or
// ".." to a different key. Extra leading slashes are allowed because the URL that the program
// prints ends with one.
func (p *dashboard) serveKeys(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		path := "/" + strings.TrimLeft(r.URL.Path, "/")
		if key, ok := strings.CutPrefix(path, "/key/"); ok && (r.Method == http.MethodGet || r.Method == http.MethodHead) {
			p.serveKey(w, key)
			return
		}
		key, ok := strings.CutPrefix(path, "/v1/kv/")
		if !ok {
			next.ServeHTTP(w, r)
			return
		}
		p.driver.exact.addUser(key, r.Header.Get(wire.HeaderClient))
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			p.driver.history.addUserKey(key)
		}
		r.URL.Path = path
		r.URL.RawPath = ""
		p.proxyToAnyNode(w, r)
	}
}

// proxyToAnyNode forwards an API request to a random running node, or returns 503 if there is none.
func (p *dashboard) proxyToAnyNode(w http.ResponseWriter, r *http.Request) {
	running := p.cluster.Running()
	if len(running) == 0 {
		w.Header().Set("Retry-After", "1")
		w.Header().Set(wire.HeaderUntouched, "1")
		http.Error(w, "all nodes are down; revive one and retry", http.StatusServiceUnavailable)
		return
	}
	proxy := httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme = "http"
		r.Out.URL.Host = p.cluster.Addr(running[rand.IntN(len(running))].Name())
	}}
	body := upload.Track(r)
	proxy.ModifyResponse = func(resp *http.Response) error {
		body.BeforeResponse(w, resp.StatusCode)
		return nil
	}
	out := r.WithContext(r.Context()) // the server inspects r's own Body
	out.Body = body
	proxy.ServeHTTP(w, out)
}

// command returns the handler for a dashboard button. It stops the script first, so that the script
// and the user never inject faults at the same time.
func (p *dashboard) command(do func(node string) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		p.commands.Lock()
		defer p.commands.Unlock()
		p.takeOver()
		if err := do(r.PathValue("node")); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}
}
