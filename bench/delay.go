package main

import (
	"fmt"
	"net"
	"sync/atomic"
	"time"
)

// farLink forwards TCP connections on loopback with a delay. The delay also applies to the handshake of TCP.
type farLink struct {
	roundTrip atomic.Int64 // a time.Duration
	listeners []net.Listener
}

// route returns a port that leads to target.
func (l *farLink) route(target int) (port int, err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	l.listeners = append(l.listeners, listener)
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			go l.connect(near, target)
		}
	}()
	return listener.Addr().(*net.TCPAddr).Port, nil
}

func (l *farLink) connect(near net.Conn, target int) {
	roundTrip := time.Duration(l.roundTrip.Load())
	time.Sleep(roundTrip)
	far, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", target))
	if err != nil {
		near.Close()
		return
	}
	go copyLate(far, near, roundTrip/2)
	copyLate(near, far, roundTrip/2)
}

// copyLate copies each piece of data after a delay, and closes to at the end.
func copyLate(to, from net.Conn, delay time.Duration) {
	type piece struct {
		data  []byte
		dueAt time.Time
	}
	pieces := make(chan piece, 1024)
	go func() {
		defer to.Close()
		for p := range pieces {
			time.Sleep(time.Until(p.dueAt))
			_, _ = to.Write(p.data) // the other direction notices a closed connection
		}
	}()
	defer close(pieces)
	for {
		data := make([]byte, 32<<10)
		n, err := from.Read(data)
		if err != nil {
			return
		}
		pieces <- piece{data[:n], time.Now().Add(delay)}
	}
}

func (l *farLink) closeListeners() {
	for _, listener := range l.listeners {
		listener.Close()
	}
}
