package network

import (
	"context"
	"errors"
	"net"
	"net/http"
)

// port is a listener of this process and what answers there.
type port struct {
	net.Listener              // nil: it is off, or cannot be opened
	server       *http.Server // nil: nobody is answered yet
}

// serve answers until close. stopped is what the log says if it ends before that.
func (p *port) serve(a *agent, server *http.Server, stopped string) {
	p.server = server
	a.goroutines.Go(func() {
		if err := server.Serve(p.Listener); err != nil && !errors.Is(err, http.ErrServerClosed) {
			a.logger.Error(stopped, "error", err)
		}
	})
}

// close ends it. Calls that are under way have as long as ctx.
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
