package ui

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestOnlyThisHostCanConnect(t *testing.T) {
	for _, address := range []string{"0.0.0.0:7375", "[::]:7375", "192.0.2.1:7375", ":7375", "localhost:7375", "127.0.0.1", ""} {
		if l, err := Listen(address); !errors.Is(err, ErrAddress) {
			t.Errorf("%q: got %v, want ErrAddress", address, err)
			if err == nil {
				l.Close()
			}
		}
	}
	listener, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listener.Close()
}

func TestPageDataRequiresTheKey(t *testing.T) {
	const host, key = "127.0.0.1:7375", "the-key"
	done := 0
	page := &Page{
		View: func() View { return View{Cluster: "secret"} },
		Runs: func(context.Context, string, string, string) ([]Run, error) { return []Run{{Title: "secret"}}, nil },
		Fire: func(context.Context, string, string) (string, error) { done++; return "id", nil },
		key:  key,
	}
	handler := page.handler(host)
	ask := func(method, path string, change func(*http.Request)) *http.Response {
		r := httptest.NewRequest(method, "http://"+host+path, strings.NewReader("{}"))
		r.Header.Set(keyHeader, key)
		change(r)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		return w.Result()
	}
	as := func(*http.Request) {}
	if got := ask("GET", "/view", as); got.StatusCode != http.StatusOK {
		t.Errorf("with the key: %s", got.Status)
	}
	if got := ask("POST", "/fire", as); got.StatusCode != http.StatusOK || done != 1 {
		t.Errorf("with the key: %s, done %d times", got.Status, done)
	}
	// Browsers send cookies to all ports of a host, where other users may listen.
	first := ask("GET", "/?key="+key, func(r *http.Request) { r.Header.Del(keyHeader) })
	if body, err := io.ReadAll(first.Body); err != nil || first.StatusCode != http.StatusOK || len(first.Cookies()) > 0 || strings.Contains(string(body), key) {
		t.Errorf("the printed address: %s with cookies %v, and the key in the page: %t", first.Status, first.Cookies(), strings.Contains(string(body), key))
	}
	for what, change := range map[string]func(*http.Request){
		"no key": func(r *http.Request) { r.Header.Del(keyHeader) },
		"a cookie alone": func(r *http.Request) {
			r.Header.Del(keyHeader)
			r.AddCookie(&http.Cookie{Name: "secgossip-7375", Value: key})
		},
		"a wrong key":            func(r *http.Request) { r.Header.Set(keyHeader, "wrong") },
		"an empty key":           func(r *http.Request) { r.Header.Set(keyHeader, "") },
		"a name of another host": func(r *http.Request) { r.Host = "example.com:7375" },
		"a page on the web":      func(r *http.Request) { r.Method = "POST"; r.Header.Set("Sec-Fetch-Site", "cross-site") },
		"an old browser there":   func(r *http.Request) { r.Method = "POST"; r.Header.Set("Origin", "http://example.com") },
	} {
		for path, method := range map[string]string{"/view": "GET", "/runs?host=a": "GET", "/past-runs?host=a": "GET", "/fire": "POST"} {
			got := ask(method, path, change)
			body, err := io.ReadAll(got.Body)
			if err != nil || got.StatusCode < 400 || strings.Contains(string(body), "secret") {
				t.Errorf("%s: %s: got %s, %q, %v", what, path, got.Status, body, err)
			}
			if !strings.HasPrefix(got.Header.Get("Content-Security-Policy"), "default-src 'none';") {
				t.Errorf("%s: %s: no policy", what, path)
			}
		}
	}
	if done != 1 {
		t.Errorf("%d actions were done for others", done-1)
	}
}
