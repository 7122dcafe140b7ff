package transport

import (
	"crypto/tls"
	"io"
	"net"
	"sync"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// stream is the connection that memberlist receives after the sync. It reports virtual addresses, limits the
// bytes that can be read, and filters them through package guard.
type stream struct {
	*tls.Conn
	localAddr, remoteAddr net.Addr
	reader                io.Reader
	unregister            func()
	doneCh                chan struct{} // closed by Close
	once                  sync.Once
}

// newMemberlistStream wraps a connection for memberlist after the sync. It sets a new deadline, which applies until
// memberlist sets its own.
func (t *Transport) newMemberlistStream(conn *tls.Conn, member *guard.Peer) (*stream, error) {
	if err := conn.SetDeadline(time.Now().Add(streamTimeout)); err != nil {
		return nil, err
	}
	return &stream{
		Conn:       conn,
		localAddr:  net.TCPAddrFromAddrPort(guard.VirtualAddr(t.config.Trust.Cluster(), t.config.Name)),
		remoteAddr: net.TCPAddrFromAddrPort(member.VirtualAddr),
		reader:     t.parts.Checker.NewStateReader(io.LimitReader(conn, wire.MaxStreamBytes), member),
		unregister: func() { t.openConns.remove(conn.NetConn()) },
		doneCh:     make(chan struct{}),
	}, nil
}

func (s *stream) Read(b []byte) (int, error) { return s.reader.Read(b) }
func (s *stream) LocalAddr() net.Addr        { return s.localAddr }
func (s *stream) RemoteAddr() net.Addr       { return s.remoteAddr }

// Close closes the TLS connection, which can take up to five seconds. It may be called more than once.
func (s *stream) Close() error {
	var err error
	s.once.Do(func() {
		err = s.Conn.Close()
		s.unregister()
		close(s.doneCh)
	})
	return err
}
