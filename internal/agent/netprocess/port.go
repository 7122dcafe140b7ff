package netprocess

import (
	"context"
	"errors"
	"net"
	"net/http"
)

// port holds a listener and the HTTP server that serves it.
type port struct {
	net.Listener              // nil if the port is disabled or could not be opened
	server       *http.Server // nil until serve is called
}

// serve runs server in the background until close is called. If the server fails earlier, serve logs
// failureMessage and the error.
func (p *port) serve(owner *process, server *http.Server, failureMessage string) {
	p.server = server
	owner.goroutines.Go(func() {
		if err := server.Serve(p.Listener); err != nil && !errors.Is(err, http.ErrServerClosed) {
			owner.logger.Error(failureMessage, "error", err)
		}
	})
}

// close stops the server and the listener. It waits for calls in progress until ctx is done.
func (p *port) close(ctx context.Context) error {
	switch {
	case p.Listener == nil:
		return nil
	case p.server == nil:
		return p.Listener.Close()
	case p.server.Shutdown(ctx) == nil:
		return nil
	}
	return p.server.Close()
}
