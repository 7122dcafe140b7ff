// Package ui serves a page to a browser on this host. Everybody who knows its address can read it,
// and do what it allows, so the address has a key in it.
package ui

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net"
	"net/http"
	"net/netip"
	"time"

	"golang.org/x/net/netutil"
)

//go:embed page
var files embed.FS

// Page is what browsers are shown.
type Page struct {
	// View returns what the page shows now. It becomes JSON.
	View func() any
	// Do has an action done that somebody at the page asks for, and returns what came of it.
	Do func(ctx context.Context, action string, input map[string]string) (result string, err error)

	key string
}

// ErrAddress says that others than this host could reach the page.
var ErrAddress = errors.New("want ADDRESS:PORT of loopback, such as 127.0.0.1:7375")

const (
	// maxConnections is for some tabs: a browser opens up to six for each.
	maxConnections = 32
	// maxInput bounds what a browser sends, in bytes: an event has at most 512 of payload.
	maxInput = 16 << 10
	// requestTime is for reading a request, and actionTime for doing what it asks for.
	requestTime = 5 * time.Second
	actionTime  = 2 * time.Minute
)

// Listen listens for browsers on this host.
func Listen(address string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil || !at.Addr().IsLoopback() {
		return nil, fmt.Errorf("%q: %w", address, ErrAddress)
	}
	listener, err := net.Listen("tcp", at.String())
	if err != nil {
		return nil, err
	}
	return netutil.LimitListener(listener, maxConnections), nil
}

// URL is where a browser finds the page.
func (p *Page) URL(listener net.Listener) string {
	if p.key == "" {
		p.key = rand.Text()
	}
	return fmt.Sprintf("http://%s/?key=%s", listener.Addr(), p.key)
}

// Serve answers browsers until ctx ends. Call URL before.
func (p *Page) Serve(ctx context.Context, listener net.Listener) error {
	server := &http.Server{
		Handler: p.handler(listener.Addr().String()), ReadTimeout: requestTime, WriteTimeout: actionTime, IdleTimeout: time.Minute,
		MaxHeaderBytes: 16 << 10, ErrorLog: log.New(io.Discard, "", 0),
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func (p *Page) handler(host string) http.Handler {
	page, err := fs.Sub(files, "page")
	if err != nil {
		panic("internal error: " + err.Error()) // it is in the program
	}
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServerFS(page)) // as it is for everybody, without any data
	mux.Handle("GET /view", withKey(p.key, p.view))
	mux.Handle("POST /do/{action}", withKey(p.key, p.do))
	return withBrowserChecks(host, mux)
}

// keyHeader has the key of the address in it. The page keeps the key for its tab. A cookie would not do: browsers
// send it to every port of a host, and so to the programs of other users.
const keyHeader = "Secgossip-Key"

// withKey lets only those pass who were given the address: another user of this host finds the port.
func withKey(key string, inner http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isEqualSecret(r.Header.Get(keyHeader), key) {
			http.Error(w, "open the page by the address that secgossip ui has printed, with its key", http.StatusForbidden)
			return
		}
		inner(w, r)
	})
}

// withBrowserChecks refuses what a page on the web has a browser send.
func withBrowserChecks(host string, inner http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		// A name that somebody lets point to this host is not the one in the address.
		if r.Host != host {
			http.Error(w, "open the page by the address that secgossip ui has printed", http.StatusMisdirectedRequest)
			return
		}
		if err := http.NewCrossOriginProtection().Check(r); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		inner.ServeHTTP(w, r)
	})
}

func isEqualSecret(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

func (p *Page) view(w http.ResponseWriter, _ *http.Request) {
	var out bytes.Buffer
	if err := json.NewEncoder(&out).Encode(p.View()); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = out.WriteTo(w) // a browser that went away
}

// do answers with {"result"} or {"error"}.
func (p *Page) do(w http.ResponseWriter, r *http.Request) {
	var input map[string]string
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxInput)).Decode(&input); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	answer := make(map[string]string)
	result, err := p.Do(r.Context(), r.PathValue("action"), input)
	if answer["result"] = result; err != nil {
		answer["error"] = err.Error()
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer)
}
