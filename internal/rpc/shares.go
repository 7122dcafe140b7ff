package rpc

import (
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/rpcauth"
)

// Limits on the connections of clients, who have proven who they are.
//
// Threat K07: a client whose programs keep connections open holds up neither itself nor others. Streams
// may last for days, so some of its connections are for other calls alone. While there are many, none is
// kept open between two calls. And the last places of all are for clients that have few.
const (
	maxConnections = 128
	// maxReserved of them are for clients that have fewer than fewConnections.
	maxReserved    = maxConnections / 4
	fewConnections = 4

	// A client has a connection for each command under way; a program of its own needs one, and another
	// while it fires event after event.
	connectionsPerClient = 24
	// streamsPerClient is how many of them may have streams, and how many are kept open between calls.
	streamsPerClient = 16
	// waitingPerClient is how many others of a client wait until it may use them. They are among
	// maxConnections, and not among the strangers.
	waitingPerClient = 32

	// congestionDelay is how long nobody was let in when connections count as held, and not as busy. A client that connects
	// then is told why it is refused. Otherwise its connection is closed without an answer, and the client tries again:
	// see dial.go.
	congestionDelay = 3 * time.Second
)

// connectionQuota knows how many connections each client has. The zero value is ready.
type connectionQuota struct {
	mu         sync.Mutex
	open       int       // of all clients
	lastOpened time.Time // when the latest was
	byClient   map[clientKey]*clientUsage
}

// clientUsage is what one client has.
type clientUsage struct {
	open, active  int            // connections, and those of them that do not wait
	lastActivated time.Time      // when the latest was taken into use
	streams       map[string]int // by the remote address of a connection that has some
}

// Open takes in another connection of a client. It reports whether there is room.
func (s *connectionQuota) Open(client clientKey) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.byClient[client]
	if own == nil {
		own = new(clientUsage)
	}
	if s.open >= maxConnections || own.open >= connectionsPerClient+waitingPerClient ||
		s.open >= maxConnections-maxReserved && own.open >= fewConnections {
		return false
	}
	if s.byClient == nil {
		s.byClient = make(map[clientKey]*clientUsage)
	}
	s.byClient[client] = own
	own.open++
	s.open++
	s.lastOpened = time.Now()
	return true
}

// Use reports whether a client may use another of its open connections.
func (s *connectionQuota) Use(client clientKey) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.byClient[client]
	if own.active >= connectionsPerClient {
		return false
	}
	own.active++
	own.lastActivated = time.Now()
	return true
}

// Close ends one that was open, and used or not.
func (s *connectionQuota) Close(client clientKey, used bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.byClient[client]
	s.open--
	if used {
		own.active--
	}
	if own.open--; own.open == 0 {
		delete(s.byClient, client)
	}
}

// InUse is how many connections clients use.
func (s *connectionQuota) InUse() (all int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, own := range s.byClient {
		all += own.active
	}
	return all
}

// RefusalReason says why there is no room for another connection of a client, unless some are busy and
// there soon will be.
func (s *connectionQuota) RefusalReason(client clientKey) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.byClient[client]
	switch {
	case own != nil && own.active >= connectionsPerClient && time.Since(own.lastActivated) >= congestionDelay:
		return fmt.Sprintf("this client has %d connections to this agent, as many as it may: end a program that keeps one open, or use another client", own.active)
	case s.open >= maxConnections-maxReserved && time.Since(s.lastOpened) >= congestionDelay:
		return fmt.Sprintf("this agent has %d connections, as many as it can: call another agent, or end programs that keep one open", s.open)
	}
	return ""
}

// isCrowded reports whether a client, or all together, have so many connections that none is kept
// open between two calls.
func (s *connectionQuota) isCrowded(client clientKey) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.byClient[client]
	return own != nil && own.open > streamsPerClient || s.open > maxConnections-maxReserved
}

// beginStream takes in a stream on one of a client's connections. It reports whether that may have any.
func (s *connectionQuota) beginStream(client clientKey, on string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.byClient[client]
	if own == nil { // the connection was closed meanwhile
		return false
	}
	if own.streams[on] == 0 && len(own.streams) >= streamsPerClient {
		return false
	}
	if own.streams == nil {
		own.streams = make(map[string]int)
	}
	own.streams[on]++
	return true
}

func (s *connectionQuota) endStream(client clientKey, on string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.byClient[client]
	if own == nil {
		return
	}
	if own.streams[on]--; own.streams[on] <= 0 {
		delete(own.streams, on)
	}
}

// LimitClients has each client that calls next leave room for its other calls, and for other clients.
func (l *Listener) LimitClients(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		client := callerOf(r)
		switch r.URL.Path {
		case secgossipv1connect.AgentServiceStreamEventsProcedure, secgossipv1connect.AgentServiceStreamLogsProcedure:
			if !l.clients.beginStream(client, r.RemoteAddr) {
				w.Header().Set("Connection", "close")
				Refuse(w, r, rpcauth.ResourceExhausted, fmt.Sprintf(
					"%d programs of this client follow events or logs at this agent, as many as may: end one, or use another client", streamsPerClient))
				return
			}
			defer l.clients.endStream(client, r.RemoteAddr)
		default:
			if l.clients.isCrowded(client) {
				w.Header().Set("Connection", "close")
			}
		}
		next.ServeHTTP(w, r)
	})
}
