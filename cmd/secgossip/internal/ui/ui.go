// Package ui serves the web page of `secgossip ui` to a browser on this host.
//
// Listen opens a loopback listener. A Page serves the embedded static files, and calls its
// functions for data and events. The URL contains a random key, because every user of the host can connect
// to the port. Anyone who has the URL can read the data and fire events.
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

// Page is the web page, with the callbacks that supply its data and fire its events.
type Page struct {
	// View returns the current data of the page, which is sent as JSON.
	View func() View
	// Runs returns the latest runs on a host, newest first. If id is not empty, it selects a value or an event
	// with that name.
	Runs func(ctx context.Context, host, id, name string) ([]Run, error)
	// Jobs returns the latest results of all jobs.
	Jobs func(context.Context) (JobList, error)
	// JobRuns returns the runs of a job on all hosts, or of all jobs on a host. One of the names is empty.
	JobRuns func(ctx context.Context, job, host string) (RunList, error)
	// Event returns the result of an event. Its name may be empty.
	Event func(ctx context.Context, id, name string) (Event, error)
	// Security returns the tables of the page Security. The part "sandbox" is large, and rarely changes. The part
	// "access" has the other tables.
	Security func(ctx context.Context, part string) ([]Table, error)
	// Fire fires an event for all hosts, and returns its ID.
	Fire func(ctx context.Context, name, payload string) (id string, err error)

	key string
}

// ErrAddress is returned if the listen address is not a loopback address with a port.
var ErrAddress = errors.New("expected a loopback ADDRESS:PORT, such as 127.0.0.1:7375")

const (
	// maxConnections limits concurrent connections. A browser opens up to six connections, so this allows
	// several browsers.
	maxConnections = 32
	// maxInput limits the body of a request in bytes. It fits the largest payload with the escapes of JSON.
	maxInput = 8 << 20
	// requestTime limits reading a request, and answerTime limits answering it.
	requestTime = 5 * time.Second
	answerTime  = 2 * time.Minute
)

// Listen listens on a loopback address. It returns ErrAddress for any other address.
func Listen(address string) (net.Listener, error) {
	addr, err := netip.ParseAddrPort(address)
	if err != nil || !addr.Addr().IsLoopback() {
		return nil, fmt.Errorf("%q: %w", address, ErrAddress)
	}
	listener, err := net.Listen("tcp", addr.String())
	if err != nil {
		return nil, err
	}
	return netutil.LimitListener(listener, maxConnections), nil
}

// URL returns the address of the page, including its key. The first call generates the key.
func (p *Page) URL(listener net.Listener) string {
	if p.key == "" {
		p.key = rand.Text()
	}
	return fmt.Sprintf("http://%s/?key=%s", listener.Addr(), p.key)
}

// Serve serves the page until ctx ends. Call URL first, because it generates the key.
func (p *Page) Serve(ctx context.Context, listener net.Listener) error {
	server := &http.Server{
		Handler: p.handler(listener.Addr().String()), ReadTimeout: requestTime,
		WriteTimeout: answerTime, IdleTimeout: time.Minute,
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
		panic("internal error: " + err.Error()) // the folder is embedded in the program
	}
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServerFS(page)) // static files contain no data and need no key
	mux.Handle("GET /view", serveData(p.key, func(*http.Request) (View, error) { return p.View(), nil }))
	mux.Handle("GET /runs", serveData(p.key, func(r *http.Request) ([]Run, error) {
		return p.Runs(r.Context(), r.FormValue("host"), r.FormValue("id"), r.FormValue("name"))
	}))
	mux.Handle("GET /jobs", serveData(p.key, func(r *http.Request) (JobList, error) { return p.Jobs(r.Context()) }))
	mux.Handle("GET /job-runs", serveData(p.key, func(r *http.Request) (RunList, error) {
		return p.JobRuns(r.Context(), r.FormValue("job"), r.FormValue("host"))
	}))
	mux.Handle("GET /event", serveData(p.key, func(r *http.Request) (Event, error) {
		return p.Event(r.Context(), r.FormValue("id"), r.FormValue("name"))
	}))
	mux.Handle("GET /security", serveData(p.key, func(r *http.Request) ([]Table, error) {
		return p.Security(r.Context(), r.FormValue("part"))
	}))
	mux.Handle("POST /fire", http.MaxBytesHandler(serveData(p.key, func(r *http.Request) (string, error) {
		var event struct{ Name, Payload string }
		if err := json.NewDecoder(r.Body).Decode(&event); err != nil {
			return "", fmt.Errorf("cannot read the event: %w", err)
		}
		return p.Fire(r.Context(), event.Name, event.Payload)
	}), maxInput))
	return withBrowserChecks(host, mux)
}

// keyHeader is the request header that carries the key from the URL. The page stores the key for its tab. A
// cookie would leak the key, because browsers send cookies to every port of a host, including those of other users.
const keyHeader = "Secgossip-Key"

// requireKey rejects requests without the key, because other users of this host can find the port.
func requireKey(key string, inner http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isEqualSecret(r.Header.Get(keyHeader), key) {
			http.Error(w, "open the full URL that secgossip ui printed, including the key",
				http.StatusForbidden)
			return
		}
		inner(w, r)
	})
}

// withBrowserChecks sets security headers, and rejects requests that another website causes the browser to send.
func withBrowserChecks(host string, inner http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		// Check the Host header to prevent DNS rebinding.
		if r.Host != host {
			http.Error(w, "open the URL that secgossip ui printed", http.StatusMisdirectedRequest)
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

// serveData answers each request that has the key with the JSON of read, or with the text of its error.
func serveData[T any](key string, read func(*http.Request) (T, error)) http.Handler {
	return requireKey(key, func(w http.ResponseWriter, r *http.Request) {
		data, err := read(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		writeJSON(w, data)
	})
}

func writeJSON[T any](w http.ResponseWriter, data T) {
	var out bytes.Buffer
	if err := json.NewEncoder(&out).Encode(data); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = out.WriteTo(w) // an error means that the browser has disconnected
}
