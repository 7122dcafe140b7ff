package proxy

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/url"
	"strings"
	"testing"
)

func TestPasswordNeverBecomesTheAddress(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		password := "4711"
		for range random.IntN(5) {
			const marks = "/?#@:%[] \\a1"
			at := random.IntN(2) * len(password)
			password = password[:at] + string(marks[random.IntN(len(marks))]) + password[at:]
		}
		u, err := parseURL("http://user:" + password + "@gate")
		if err == nil && u.Host != "gate:80" || err != nil && err.Error() != ErrSetting.Error() {
			t.Fatalf("%q: got %v (%v), want gate:80 or %v", password, u, err, ErrSetting)
		}
		user := url.UserPassword("user", password).String()
		if u, err = parseURL("socks5://" + user + "@[::1]/"); err != nil || u.User.String() != user {
			t.Fatalf("%q: got %v (%v), want this user", user, u, err)
		}
	}
}

// cannedConn is a connection to a proxy with a fixed answer.
type cannedConn struct {
	net.Conn
	answer io.Reader
	sent   bytes.Buffer
}

func (c *cannedConn) Read(p []byte) (int, error)  { return c.answer.Read(p) }
func (c *cannedConn) Write(p []byte) (int, error) { return c.sent.Write(p) }
func (c *cannedConn) Close() error                { return nil }

const socksSuccess = "\x05\x02\x01\x00\x05\x00\x00\x01\x00\x00\x00\x00\x00\x00"

func TestSOCKSProxyReceivesThePasswordAndTheName(t *testing.T) {
	u, _ := parseURL("socks5://ci:a%2Fb@gate")
	conn := &cannedConn{answer: strings.NewReader(socksSuccess)}
	err := openSOCKS(conn, u, "web.invalid:7373")
	want := "\x02ci\x03a/b\x05\x01\x00\x03\x0bweb.invalid"
	if err != nil || !strings.Contains(conn.sent.String(), want) {
		t.Errorf("sent %q (%v), want %q", &conn.sent, err, want)
	}
}

func TestSilentProxyEndsWithTheContext(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	t.Setenv(variable, "http://"+listener.Addr().String())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		if conn, err := listener.Accept(); err == nil {
			defer conn.Close()
			conn.Read(make([]byte, 1))
			cancel()
			io.Copy(io.Discard, conn)
		}
	}()
	if _, err := Dial(ctx, "tcp", "web.invalid:7373"); !errors.Is(err, ErrNoTunnel) {
		t.Errorf("got %v, want %v", err, ErrNoTunnel)
	}
}

func FuzzSettingAndAnswer(f *testing.F) {
	f.Add("http://ci:hunter2@gate:3128", "HTTP/1.0 407 hunter2 is wrong\r\n\r\n")
	f.Add("http://gate", "hunter2\r\n")
	f.Add("socks5://ci:hunter2@gate", socksSuccess)
	f.Add("ci:hunter2@gate", "")
	f.Fuzz(func(t *testing.T, setting, answer string) {
		u, err := parseURL(setting)
		if err == nil {
			u.Host = "gate:1080" // an error may name the proxy, and the fuzzer can copy the password into that name
			err = errors.Join(openHTTP(&cannedConn{answer: strings.NewReader(answer)}, u, "web:1"),
				openSOCKS(&cannedConn{answer: strings.NewReader(answer)}, u, "web:1"))
		}
		if err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want no password", err)
		}
	})
}
