package rpcauth

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

func TestEventsUnderOneSignatureAreEachAnEvent(t *testing.T) {
	c := newCluster(t, "prod")
	token := c.token(t, "ops", "event:deploy")
	request := EventRequest{Cluster: c.trust.Cluster(), Name: "deploy", Nodes: []string{"web-1"}, LTime: 7, Payloads: [][]byte{[]byte("a"), nil, []byte("c")}}
	v := NewVerifier(c.trust)
	e := must(v.VerifyEvent(must(SignEvent(testKey("ops"), token, request, start)), start))
	var got []string
	ids := make(map[[16]byte]bool)
	for i, one := range e.Each() {
		got = append(got, string(one.Payload))
		ids[one.ID] = true
		if one.LTime != 7+uint64(i) || !bytes.Equal(one.ID[:15], e.ID[:15]) || one.ID[15] != byte(i) || !one.For("web-1", nil) || one.For("web-2", nil) || len(one.Each()) != 1 {
			t.Errorf("event %d is %+v", i, one)
		}
	}
	if !slices.Equal(got, []string{"a", "", "c"}) || len(ids) != 3 {
		t.Errorf("got %q with %d ids, want a, nothing and c with three", got, len(ids))
	}
	request.Payloads, request.Payload = nil, []byte("alone")
	if alone := must(v.VerifyEvent(must(SignEvent(testKey("ops"), token, request, start)), start)).Each(); len(alone) != 1 || string(alone[0].Payload) != "alone" {
		t.Errorf("a single event is %+v", alone)
	}
}

func TestMalformedBatchIsRefused(t *testing.T) {
	c := newCluster(t, "prod")
	token := c.token(t, "ops", "event:deploy")
	two := [][]byte{{}, {}}
	for what, change := range map[string]func(*eventBody){
		"as it should be": func(*eventBody) {},
		"one":             func(b *eventBody) { b.Payloads = two[:1] },
		"too many":        func(b *eventBody) { b.Payloads = slices.Repeat(two, MaxBatch/2+1) },
		"too long":        func(b *eventBody) { b.Payloads = [][]byte{make([]byte, MaxEventPayload+1), {}} },
		"null":            func(b *eventBody) { b.Payloads = [][]byte{nil, {}} },
		"another payload": func(b *eventBody) { b.Payload = []byte("x") },
		"coalesced":       func(b *eventBody) { b.Coalesce = true },
		"odd id":          func(b *eventBody) { b.ID[15] = 1 },
	} {
		body := must((&EventRequest{Cluster: c.trust.Cluster(), Name: "deploy", Payloads: two}).eventBodyOf(token, start))
		change(body)
		if _, err := eventKind.signRequest(testKey("ops"), c.trust.Cluster(), body); (err == nil) != strings.HasPrefix(what, "as") {
			t.Errorf("%s: got %v", what, err)
		}
	}
	request := EventRequest{Cluster: pki.ClusterID{}, Name: "deploy", Payloads: two, Payload: make([]byte, MaxEventPayload+1)}
	if request.Check() == nil {
		t.Error("a batch with an extra payload is accepted")
	}
}

// Without an explicit Lamport time, the events get consecutive times from now, across all batches.
func TestLamportTimesAreConsecutiveAcrossBatches(t *testing.T) {
	c := newCluster(t, "prod")
	request := EventRequest{Cluster: c.trust.Cluster(), Name: "deploy", Payloads: make([][]byte, 2*MaxBatch+1)}
	v, next := NewVerifier(c.trust), LamportTime(start, 0)
	for _, signed := range must(SignEvents(testKey("ops"), c.token(t, "ops", "event:deploy"), request, start)) {
		for _, e := range must(v.VerifyEvent(signed.Raw, start)).Each() {
			if e.LTime != next {
				t.Fatalf("got time %d, want %d", e.LTime, next)
			}
			next++
		}
	}
}

// Each batch stays within the size limit, and the number of batches is small.
func TestManyEventsTakeFewSignatures(t *testing.T) {
	c := newCluster(t, "prod")
	token := c.token(t, "ops", "event:deploy")
	v := NewVerifier(c.trust)
	for size, want := range map[int]int{0: 4, 20: 8, 64: 20, 300: 100, 512: 200} {
		request := EventRequest{Cluster: c.trust.Cluster(), Name: "deploy", LTime: 100}
		for i := range 200 {
			request.Payloads = append(request.Payloads, bytes.Repeat([]byte{byte(i)}, size))
		}
		all := must(SignEvents(testKey("ops"), token, request, start))
		var got [][]byte
		for _, signed := range all {
			each := must(v.VerifyEvent(signed.Raw, start)).Each()
			for i, e := range each {
				if e.IDText() != signed.IDs[i] || e.LTime != 100+uint64(len(got)) {
					t.Errorf("%d bytes: event %d has id %s and time %d, want %s and %d", size, len(got), e.IDText(), e.LTime, signed.IDs[i], 100+len(got))
				}
				got = append(got, append([]byte{}, e.Payload...))
			}
			if len(signed.Raw) > maxEventPacketBytes {
				t.Errorf("%d bytes: a signature is for %d bytes, want at most %d", size, len(signed.Raw), maxEventPacketBytes)
			}
		}
		if !slices.EqualFunc(got, request.Payloads, bytes.Equal) || len(all) > want {
			t.Errorf("%d bytes: got %d events under %d signatures, want 200 under %d at most", size, len(got), len(all), want)
		}
	}
}

// The clock of this client is 30 s slow. The clock of another client that has just fired is 100 s ahead. Both
// are within the tolerance.
func TestManyEventsAreSignedAfterAnEventOfAClientThatIsAhead(t *testing.T) {
	c := newCluster(t, "prod")
	seen, own := LamportTime(start.Add(100*time.Second), 0)+1, start.Add(-30*time.Second)
	request := EventRequest{Cluster: c.trust.Cluster(), Name: "deploy", LTime: LamportTime(own, seen), Payloads: make([][]byte, 2*MaxBatch)}
	all, err := SignEvents(testKey("ops"), c.token(t, "ops", "event:deploy"), request, own)
	if err != nil {
		t.Fatalf("%d events are not signed: %v", len(request.Payloads), err)
	}
	v := NewVerifier(c.trust)
	for _, signed := range all {
		if e := must(v.VerifyEvent(signed.Raw, own)); e.LTime != signed.LTime {
			t.Errorf("signed with the time %d, and reported with %d", e.LTime, signed.LTime)
		}
	}
}
