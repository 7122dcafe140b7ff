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
	"regexp"
	"slices"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// showStranger sends one agent the kind of traffic that scanners and old tools send. The agent
// must count all of it, but must not answer it or log single packets.
func showStranger(ctx context.Context, n *narrator, c *cluster) error {
	n.beginStep("A stranger gets no answer from the gossip port, where the hosts talk.")
	target := c.nodes[1]
	before, err := c.Counters(ctx, alice, target)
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
		if !allowedLogPattern.MatchString(line) {
			return fmt.Errorf("packets from outside made web-2 log %q", line)
		}
	}
	return nil
}

// allowedLogPattern matches two kinds of log lines. Slow probes on a busy machine cause lines that name another host.
// The agent also logs a summary of rejected traffic once a minute.
var allowedLogPattern = regexp.MustCompile(`web-1|web-3|unauthenticated traffic rejected`)

// The burst has randomDatagrams packets. They are sent in groups of datagramsPerGroup, so that the agent's socket
// buffer does not overflow.
const (
	randomDatagrams   = 200
	datagramsPerGroup = 25
)

// plaintextPing is a memberlist ping, which an unencrypted memberlist would answer. It names no node, so
// every receiver would accept it.
const plaintextPing = "\x00\x82\xa5SeqNo\x01\xa4Node\xa0"

// sizeStep is the number of bytes that divides the length of every valid packet.
const sizeStep = 64

// buildDatagrams returns random packets and two plaintext pings. Every other packet has a valid length, so that it
// reaches the check of the encrypted header.
func buildDatagrams() [][]byte {
	var datagrams [][]byte
	for i := range randomDatagrams / 2 {
		validSize := sizeStep * (1 + i%19)
		for _, size := range []int{validSize, validSize + 17} {
			datagram := make([]byte, size)
			rand.Read(datagram)
			datagrams = append(datagrams, datagram)
		}
	}
	paddedPing := make([]byte, sizeStep)
	copy(paddedPing, plaintextPing)
	return append(datagrams, []byte(plaintextPing), paddedPing)
}

// sendDatagrams sends a burst of packets, and verifies that the agent counts all packets and answers none.
func (c *cluster) sendDatagrams(ctx context.Context, n *narrator, target *lab.Node, before counters) error {
	conn, err := net.Dial("udp", target.Gossip)
	if err != nil {
		return err
	}
	defer conn.Close()
	datagrams := buildDatagrams()
	want := maps.Clone(before)
	for group := range slices.Chunk(datagrams, datagramsPerGroup) {
		for _, datagram := range group {
			if _, err := conn.Write(datagram); err != nil {
				return err
			}
			if len(datagram)%sizeStep == 0 {
				want["drop_door"]++
			} else {
				want["drop_size"]++
			}
		}
		if err := c.awaitCounters(ctx, target, want); err != nil {
			return err
		}
	}
	// The agent has processed all packets, so any answer would have arrived by now.
	if err := conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		return err
	}
	got, err := conn.Read(make([]byte, 2048))
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("got %d bytes and %v, expected silence", got, err)
	}
	n.printLine("Sent %d UDP packets with junk or pings to %s, and got %d bytes back.",
		len(datagrams), target.Name, got)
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
	if (err != nil && !errors.Is(err, syscall.ECONNRESET)) || len(got) > 0 {
		return fmt.Errorf("got %d bytes and %v, expected the end of the connection", len(got), err)
	}
	n.printLine("Sent %d bytes of junk over TCP to %s, and got %d bytes back.", len(junk), target.Name, len(got))
	return c.awaitCounters(ctx, target, counters{"strangers_dropped": before["strangers_dropped"] + 1})
}

// counters holds the gossip counters of an agent, by name.
type counters map[string]uint64

// awaitCounters waits until the counters of unauthenticated traffic have reached want.
func (c *cluster) awaitCounters(ctx context.Context, at *lab.Node, want counters) error {
	return lab.Await(ctx, func(ctx context.Context) error {
		now, err := c.Counters(ctx, alice, at)
		if err != nil {
			return err
		}
		for _, name := range []string{"drop_size", "drop_door", "strangers_dropped"} {
			if now[name] < want[name] {
				return fmt.Errorf("counter %s of %s: got %d, expected %d", name, at.Name, now[name], want[name])
			}
		}
		return nil
	})
}
