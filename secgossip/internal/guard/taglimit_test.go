package guard

import (
	"fmt"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Threat C10: if a member changes its tags without end, memberlist receives only some of the changes. Other
// members are not affected.
func TestTagChangesAreLimited(t *testing.T) {
	roster := newSigningRoster(1, "a", "b", "d")
	b, now := newTestFilter("b", roster), testNow
	hears := func(node, tags string, incarnation uint32) bool {
		t.Helper()
		packet := encodeMessage(msgAlive, modify(aliveMessage, func(m *aliveBody) { m.Node, m.Incarnation, m.Meta = node, incarnation, []byte(tags) }))
		messages, err := CheckPacket(packet, node)
		if err != nil {
			t.Fatal(err)
		}
		accepted, _ := b.FilterMessages(roster.Get(pki.Name(node)), false, messages, now)
		return len(accepted) > 0
	}
	incarnation := uint32(0)
	for step, want := range []int{tagChangeBurst, 10, 10} {
		count := 0
		for range 100 {
			incarnation++
			if hears("a", fmt.Sprint(incarnation), incarnation) {
				count++
			}
		}
		if count != want {
			t.Errorf("step %d: %d of 100 changes were heard, want %d", step, count, want)
		}
		if !hears("d", "x", incarnation) {
			t.Errorf("step %d: another member is not heard", step)
		}
		now = now.Add(10 * tagChangeInterval)
	}
	now = now.Add(time.Minute)
	if !hears("a", "last", incarnation+1) || !hears("a", "last", incarnation+2) {
		t.Error("the tags that it has in the end are not heard")
	}
}

// An alive message with unchanged tags can refute a suspicion, so the limit for changes must not drop it.
func TestRefutationPassesDespiteTagLimit(t *testing.T) {
	f, node := newTestFilter("b", newSigningRoster(1, "a", "b")), new(nodeClaims)
	for i := range tagChangeBurst {
		if !f.allowTagsLocked(node, "a", []byte{byte(i)}, testNow) {
			t.Fatalf("change %d is not heard", i)
		}
	}
	if f.allowTagsLocked(node, "a", []byte("another"), testNow) {
		t.Error("one change too many is heard")
	}
	if !f.allowTagsLocked(node, "a", []byte{tagChangeBurst - 1}, testNow) {
		t.Error("the tags that it has are not heard again")
	}
}

// Threat C10: the limit also applies to changes that other members forward.
func TestForwardedTagChangesAreLimited(t *testing.T) {
	roster := newSigningRoster(1, "a", "b", "d")
	a, b, d := newTestFilter("a", roster), newTestFilter("b", roster), newTestFilter("d", roster)
	heard := 0
	for i := range uint32(2 * tagChangeBurst) {
		packet := encodeMessage(msgAlive, modify(aliveMessage, func(m *aliveBody) { m.Incarnation, m.Meta = i+1, []byte{byte(i)} }))
		forwardPacket(t, d, a, packet)
		if forwardPacket(t, a, b, packet) == fmt.Sprintf("d is alive as of %d", i+1) {
			heard++
		}
	}
	if heard != tagChangeBurst {
		t.Errorf("%d changes were heard at once, want %d", heard, tagChangeBurst)
	}
}

// Threat C10: a member cannot avoid the limit if it restarts again and again.
func TestTagChangesAfterRestartsAreLimited(t *testing.T) {
	roster := newSigningRoster(1, "a", "b", "d")
	b, heard := newTestFilter("b", roster), 0
	for i := range 2 * tagChangeBurst {
		roster.restartNode("d", byte(i+1))
		messages, _ := b.FilterMessages(roster.Get("d"), false, []Message{{Kind: Alive, Node: "d", Incarnation: 1, tags: []byte{byte(i)}}}, testNow)
		heard += len(messages)
	}
	if heard != tagChangeBurst {
		t.Errorf("%d changes were heard at once, want %d", heard, tagChangeBurst)
	}
}
