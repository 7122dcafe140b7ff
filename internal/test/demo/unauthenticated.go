package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// sendUnauthenticatedTraffic sends one agent the kind of traffic that scanners and old tools send. The agent
// must count all of it, but must not answer it or log single packets.
func sendUnauthenticatedTraffic(ctx context.Context, n *narrator, c *cluster) error {
	n.beginStep("An outsider sends packets to the gossip port of web-2. The agent only counts them:")
	target := c.nodes[1]
	before, err := c.Counters(ctx, memo, target)
	if err != nil {
		return err
	}
	logged, err := lab.ReadLines(c.Log(target.Name))
	if err != nil {
		return err
	}
	if err := c.sendDatagrams(ctx, n, target, before); err != nil {
		return fmt.Errorf("datagrams from outside: %w", err)
	}
	if err := c.sendJunk(ctx, n, target, before); err != nil {
		return fmt.Errorf("junk over TCP: %w", err)
	}
	now, err := lab.ReadLines(c.Log(target.Name))
	if err != nil {
		return err
	}
	for _, line := range now[len(logged):] {
		// Allow two kinds of lines. Slow probes on a busy machine cause lines that name a member. The agent
		// also logs a summary of rejected traffic once a minute.
		if !strings.Contains(line, "web-1") && !strings.Contains(line, "web-3") && !strings.Contains(line, "unauthenticated traffic rejected") {
			return fmt.Errorf("packets from outside made web-2 log %q", line)
		}
	}
	n.printResult("web-2 logged none of these packets")
	return nil
}

// The burst has randomDatagrams packets. They are sent in groups of datagramsPerGroup, so that the agent's socket buffer
// does not overflow.
const (
	randomDatagrams   = 200
	datagramsPerGroup = 25
)

// plaintextPing is a memberlist ping, which an unencrypted memberlist would answer. It names no node, so
// every receiver would accept it.
const plaintextPing = "\x00\x82\xa5SeqNo\x01\xa4Node\xa0"

// sendDatagrams sends a burst of random packets. Every other packet has a valid length, so that it reaches
// the check of the encrypted header.
func (c *cluster) sendDatagrams(ctx context.Context, n *narrator, target *lab.Node, before counters) error {
	conn, err := net.Dial("udp", target.Gossip)
	if err != nil {
		return err
	}
	defer conn.Close()
	var wrongSize, wrongDoor uint64
	now := before
	send := func(datagram []byte) error {
		if len(datagram)%64 == 0 {
			wrongDoor++
		} else {
			wrongSize++
		}
		if _, err := conn.Write(datagram); err != nil || (wrongDoor+wrongSize)%datagramsPerGroup != 0 {
			return err
		}
		now, err = c.awaitCounters(ctx, target, before.withIncrease("drop_size", wrongSize).withIncrease("drop_door", wrongDoor))
		return err
	}
	for i := range randomDatagrams {
		datagram := make([]byte, 64*(1+i/2%19)+i%2*17)
		rand.Read(datagram)
		if err := send(datagram); err != nil {
			return err
		}
	}
	filledUp := make([]byte, 64)
	copy(filledUp, plaintextPing)
	if err := errors.Join(send([]byte(plaintextPing)), send(filledUp)); err != nil {
		return err
	}
	if now, err = c.awaitCounters(ctx, target, before.withIncrease("drop_size", wrongSize).withIncrease("drop_door", wrongDoor)); err != nil {
		return err
	}
	// The agent has processed all packets, so any answer would have arrived by now.
	if err := conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		return err
	}
	if got, err := conn.Read(make([]byte, 2048)); !errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("got %d bytes and %v, want silence", got, err)
	}
	n.printResult("%d random datagrams and 2 plaintext pings over UDP: 0 bytes came back; drop_size +%d, drop_door +%d",
		randomDatagrams, now["drop_size"]-before["drop_size"], now["drop_door"]-before["drop_door"])
	return nil
}

// sendJunk opens a TCP connection and sends bytes that are not a valid preamble.
func (c *cluster) sendJunk(ctx context.Context, n *narrator, target *lab.Node, before counters) error {
	conn, err := net.Dial("tcp", target.Gossip)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(lab.Patience)); err != nil {
		return err
	}
	junk := bytes.Repeat([]byte("GET / HTTP/1.1\r\n"), 16)
	if _, err := conn.Write(junk); err != nil {
		return err
	}
	// The agent closes without reading everything, which may cause a reset.
	got, err := io.ReadAll(conn)
	if err != nil && !errors.Is(err, syscall.ECONNRESET) || len(got) > 0 {
		return fmt.Errorf("got %d bytes and %v, want the end of the connection", len(got), err)
	}
	now, err := c.awaitCounters(ctx, target, before.withIncrease("strangers_dropped", 1))
	if err != nil {
		return err
	}
	n.printResult("%d bytes of junk over TCP: closed without a byte; strangers_dropped +%d",
		len(junk), now["strangers_dropped"]-before["strangers_dropped"])
	return nil
}

// counters holds the gossip counters of an agent, by name.
type counters map[string]uint64

// withIncrease returns a copy of c in which one counter is increased.
func (c counters) withIncrease(name string, more uint64) counters {
	sum := maps.Clone(c)
	sum[name] += more
	return sum
}

// awaitCounters waits until the counters of unauthenticated traffic have reached want, and returns all
// counters.
func (c *cluster) awaitCounters(ctx context.Context, at *lab.Node, want counters) (now counters, err error) {
	err = lab.Await(ctx, func(ctx context.Context) error {
		if now, err = c.Counters(ctx, memo, at); err != nil {
			return err
		}
		for _, name := range []string{"drop_size", "drop_door", "strangers_dropped"} {
			if now[name] < want[name] {
				return fmt.Errorf("counter %s of %s: got %d, want %d", name, at.Name, now[name], want[name])
			}
		}
		return nil
	})
	return now, err
}
