package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/rpcauth"
)

const (
	dialTimeout = 5 * time.Second
	// maxResponse is the longest response message in bytes: 4,096 members with 4 KiB
	// of tags each.
	maxResponse = 20 << 20
)

// Client calls one agent. Close it to end its connections.
type Client struct {
	secgossipv1connect.AgentServiceClient
	// Renew, unless nil, is called when the agent asks to have certificate and token
	// renewed at once. It must not wait. Set it before the first call.
	Renew func()
	// CheckResponse, unless nil, is shown each answer before the caller gets it. An error takes the place of the
	// answer. Set it before the first call.
	CheckResponse func(*http.Request, *http.Response) error

	transport   switchingTransport
	connections connectionSet
}

// transport is an *http.Transport, or several.
type transport interface {
	http.RoundTripper
	CloseIdleConnections()
}

// switchingTransport sends requests by the newest of several transports.
type switchingTransport struct {
	*atomic.Pointer[transport]
	newTransport func() transport
	client       *Client
}

func (l switchingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if l.client.connections.isClosed() {
		return nil, ErrClosed
	}
	response, err := (*l.Load()).RoundTrip(r)
	if err != nil && l.client.connections.isClosed() {
		return nil, ErrClosed
	}
	if err == nil && l.client.Renew != nil && response.Header.Get(rpcauth.RenewHeader) != "" {
		l.client.Renew()
	}
	if err == nil && l.client.CheckResponse != nil {
		if err := l.client.CheckResponse(r, response); err != nil {
			response.Body.Close()
			return nil, err
		}
	}
	return response, err
}

// NewClient returns a client for the agent at addr, "HOST:PORT". config comes
// from pki.Trust.ClientTLS. token is asked for the text of the token at each
// call. Nothing is dialled before the first call, whose context bounds it all.
func NewClient(config *tls.Config, addr string, token func() string) *Client {
	config = config.Clone()
	config.NextProtos = []string{"h2"}
	return newClient("https://"+addr, func(dial dialFunc) transport { return newSeriesTransport(config, dial) }, bearerTokenInterceptor(token))
}

// newClient returns a client that sends its calls to a URL by the transports that next makes.
func newClient(url string, next func(dialFunc) transport, with ...connect.ClientInterceptor) *Client {
	c := &Client{connections: connectionSet{open: make(map[*connection]struct{})}}
	c.transport = switchingTransport{new(atomic.Pointer[transport]), func() transport { return next(c.connections.dialAgent) }, c}
	c.Reconnect()
	client := connect.NewClient(
		connecthttp.NewTransport(
			&http.Client{Transport: c.transport, CheckRedirect: rejectRedirect},
			url,
			codecs(),
			connecthttp.WithReadMaxBytes(maxResponse),
			connecthttp.WithCompressors(),
		),
		with...,
	)
	c.AgentServiceClient = secgossipv1connect.NewAgentServiceClient(client)
	return c
}

func newTransport(config *tls.Config, dial dialFunc) *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetHTTP2(true)
	return &http.Transport{
		// No Proxy: a variable of the environment must not decide who sees us.
		DialTLSContext:         dialer{config: config, dial: dial}.DialTLS,
		Protocols:              protocols,
		IdleConnTimeout:        idleTimeout,
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeader,
		HTTP2: &http.HTTP2Config{
			SendPingTimeout: bodyTimeout, // an agent that died is noticed within 20 s
			PingTimeout:     bodyTimeout,
		},
	}
}

// Reconnect has later calls use another connection, where the certificate in force is shown: an
// agent answers no call on a connection whose certificate has expired. The former one ends when it
// is idle for a while.
func (c *Client) Reconnect() {
	next := c.transport.newTransport()
	c.transport.Store(&next)
}

// Close ends all connections, and the calls that are under way.
func (c *Client) Close() {
	(*c.transport.Load()).CloseIdleConnections() // which says goodbye
	c.connections.close()
}

// bearerTokenInterceptor adds the token to each call.
func bearerTokenInterceptor(token func() string) connect.ClientInterceptor {
	return func(next connect.ClientFunc) connect.ClientFunc {
		return func(ctx context.Context, spec connect.Spec) (connect.ClientStream, error) {
			if call, ok := connect.CallInfoForClientContext(ctx); ok {
				call.RequestHeader().Set("Authorization", "Bearer "+token())
			}
			return next(ctx, spec)
		}
	}
}

// rejectRedirect: an agent sends nobody elsewhere, and a token goes nowhere else.
func rejectRedirect(*http.Request, []*http.Request) error {
	return errors.New("the agent answered with a redirect")
}
