package sockets

import (
	"errors"
	"io"
	"os"
	"testing"
	"time"
)

// A busy agent answers late, but its connection on loopback must stay fast.
func TestSlowAnswerDoesNotMakeLoopbackFar(t *testing.T) {
	far, _ := newFarPair(t)
	conn := GatherWrites(far.Conn).(*GatheringConn)
	conn.roundTrip.Store(int64(time.Second))
	if wait := conn.gatherTime(); wait != 0 {
		t.Errorf("a write waits %v, expected 0", wait)
	}
}

// The peer reads nothing until small writes have filled the send buffer, and the connection is closed.
func TestLateReaderGetsEachWrittenByte(t *testing.T) {
	conn, peer := newFarPair(t)
	var written int64
	for part := make([]byte, 1000); ; {
		if err := conn.SetWriteDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		n, err := conn.Write(part)
		written += int64(n)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
		if err != nil || written > 1<<30 {
			t.Fatalf("the error after %d bytes is %v, expected a timeout", written, err)
		}
	}
	if err := conn.Close(); err != nil {
		t.Errorf("Close returned %v, expected nil", err)
	}
	if read, err := io.Copy(io.Discard, peer); read != written || err != nil {
		t.Errorf("the peer has read %d bytes, expected %d: %v", read, written, err)
	}
}
