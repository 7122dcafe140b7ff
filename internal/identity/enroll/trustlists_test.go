package enroll

import (
	"bytes"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// signList gives the keeper a trust list with this number of nodes.
func (k *keeper) signList(t *testing.T, nodes int) []byte {
	t.Helper()
	var list pki.TrustList
	for i := range nodes {
		list.Nodes = append(list.Nodes, pki.ListEntry{byte(i), byte(i >> 8)})
	}
	raw, err := k.authority.SignTrustList(list, time.Now())
	if err == nil {
		_, err = k.authority.Trust().AddTrustList(raw)
	}
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

func TestEnrolledHostGetsTheTrustList(t *testing.T) {
	for _, nodes := range []int{0, 500, 4096} {
		k := newKeeper(t, "demo")
		list := k.signList(t, nodes)
		got, err := k.enrollee(t, k.invite()).Enroll(t.Context(), newKeyRequest(t))
		if err != nil || len(got.TrustLists) != 1 || !bytes.Equal(got.TrustLists[0], list) {
			t.Errorf("%d nodes: got error %v or other lists, want the list of the keeper", nodes, err)
		}
	}
}

func TestEnrolleeVerifiesTrustLists(t *testing.T) {
	k := newKeeper(t, "demo")
	foreign := newKeeper(t, "demo").signList(t, 1)
	if err := addTrustLists(k.authority.Trust(), [][]byte{foreign}); !errors.Is(err, pki.ErrUnknownSigner) {
		t.Errorf("a list of another cluster: got %v, want ErrUnknownSigner", err)
	}
}

func TestTrustListsArriveCompletelyOrNotAtAll(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for range 20 {
		lists := make([][]byte, 1+random.IntN(pki.MaxTrustLists))
		for i := range lists {
			lists[i] = bytes.Repeat([]byte{byte(i)}, max(1, random.IntN(3)*maxMessage+random.IntN(3)-1))
		}
		raw := appendTrustLists(nil, lists)
		if got, err := readTrustLists(bytes.NewReader(raw)); err != nil || !slices.EqualFunc(got, lists, bytes.Equal) {
			t.Fatalf("got %d lists and error %v, want the %d lists that were sent", len(got), err, len(lists))
		}
		for _, end := range []int{1, 2, len(raw) - 4, len(raw) - 2, 1 + random.IntN(len(raw)-1)} {
			if _, err := readTrustLists(bytes.NewReader(raw[:end])); err == nil {
				t.Errorf("%d of %d bytes: got no error, want an error", end, len(raw))
			}
		}
	}
	tooMany := slices.Repeat([][]byte{{1}}, pki.MaxTrustLists+1)
	for _, lists := range [][][]byte{tooMany, {make([]byte, pki.MaxTrustList+1)}} {
		if _, err := readTrustLists(bytes.NewReader(appendTrustLists(nil, lists))); err == nil {
			t.Errorf("%d lists of %d bytes: got no error, want an error", len(lists), len(lists[0]))
		}
	}
}

func FuzzTrustLists(f *testing.F) {
	f.Add(appendTrustLists(nil, [][]byte{{1, 2}, {3}}))
	f.Fuzz(func(t *testing.T, raw []byte) {
		lists, err := readTrustLists(bytes.NewReader(raw))
		if err != nil {
			return
		}
		again, err := readTrustLists(bytes.NewReader(appendTrustLists(nil, lists)))
		if err != nil || !slices.EqualFunc(again, lists, bytes.Equal) {
			t.Errorf("got %x and error %v, want %x", again, err, lists)
		}
	})
}

// Package tls reports a cut between two records as a clean end, which would read as "no lists". Each Read returns the
// data of one record.
func TestLargestAnswerSharesItsRecordWithTheTrustLists(t *testing.T) {
	k := newKeeper(t, "prod")
	ours, theirs := net.Pipe()
	defer theirs.Close()
	answer := appendMessage(nil, make([]byte, maxMessage))
	k.handlers.Go(func() {
		defer ours.Close()
		conn := tls.Server(ours, pki.GuestTLS(func() (*tls.Certificate, error) { return &k.certificate, nil }))
		_, _ = conn.Write(appendTrustLists(answer, [][]byte{make([]byte, 2*maxMessage)})) // the reader leaves early
	})
	size, err := tls.Client(theirs, pki.FirstContactTLS()).Read(make([]byte, 4*maxMessage))
	if err != nil || size <= len(answer) {
		t.Errorf("the first record has %d bytes (%v), want more than the %d of the answer", size, err, len(answer))
	}
}
