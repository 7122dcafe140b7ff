package enroll

import (
	"bytes"
	"errors"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

var (
	cluster = [32]byte{7, 1, 2, 3}
	noon    = time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
)

func sampleInvitation(addresses ...string) Invitation {
	i := New(cluster, noon.Add(Life))
	for _, at := range addresses {
		i.Addresses = append(i.Addresses, netip.MustParseAddrPort(at))
	}
	return i
}

func TestInvitationReadsAsItWasWritten(t *testing.T) {
	for _, addresses := range [][]string{
		{"203.0.113.7:7946"}, {"[2001:db8::7]:7946", "10.0.0.7:1"}, {"10.0.0.1:1", "10.0.0.2:2", "10.0.0.3:3", "10.0.0.4:65535"},
	} {
		want := sampleInvitation(addresses...)
		got, err := parseLine(want.Text())
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v (%v), want %+v", want.Text(), got, err, want)
		}
	}
}

// An invitation must fit a terminal of 80 columns, and a double click must select all of it.
func TestInvitationIsOneShortWord(t *testing.T) {
	for range 100 {
		text := sampleInvitation("203.0.113.7:7946").Text()
		if len(text) > 72 || strings.Trim(text, "_0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ") != "" {
			t.Fatalf("%q has %d characters", text, len(text))
		}
	}
}

func TestInvitationWithTooManyAddressesKeepsTheFirst(t *testing.T) {
	long := sampleInvitation("[2001:db8::1]:1", "[2001:db8::2]:2", "[2001:db8::3]:3", "[2001:db8::4]:4", "[2001:db8::5]:5")
	got, err := parseLine(long.Text())
	if err != nil || !reflect.DeepEqual(got.Addresses, long.Addresses[:MaxAddresses]) {
		t.Errorf("got %v (%v), want %v", got.Addresses, err, long.Addresses[:MaxAddresses])
	}
	if len(long.Text()) > MaxTextLength {
		t.Errorf("it has %d characters, and %d are read", len(long.Text()), MaxTextLength)
	}
}

// Each copying mistake causes an error, and the error does not quote the secret.
func TestCopyingMistakesAreDetected(t *testing.T) {
	text := sampleInvitation("203.0.113.7:7946").Text()
	refused := func(wrong string) {
		t.Helper()
		_, err := parseLine(wrong)
		if !errors.Is(err, ErrInvitation) {
			t.Errorf("%q: got %v, want %v", wrong, err, ErrInvitation)
		}
		if err != nil && strings.Contains(err.Error(), text[10:20]) {
			t.Errorf("%q: the error repeats it: %v", wrong, err)
		}
	}
	for i := range text {
		refused(text[:i])
		refused(text[i+1:])
		refused(text[:i] + text[i+1:])
		for _, other := range []string{"0", "1", "z", "-", " ", "é"} {
			if text[i:i+1] != other {
				refused(text[:i] + other + text[i+1:])
			}
		}
	}
	refused(text + "0")
	refused("sgi_0" + text[4:])
	refused("sgi_+" + text[4:])
	refused("sgi_" + strings.Repeat("z", 10*MaxTextLength))
}

func FuzzInvitationHasOneText(f *testing.F) {
	f.Add(sampleInvitation("203.0.113.7:7946").Text())
	f.Add(sampleInvitation("[2001:db8::7]:7946", "10.0.0.7:1").Text())
	f.Fuzz(func(t *testing.T, text string) {
		if i, err := parseLine(text); err == nil && i.Text() != text {
			t.Errorf("%q is read, and written as %q", text, i.Text())
		}
	})
}

// The keys and preambles of an invitation depend on its secret and its root key.
func TestEachInvitationHasDistinctKeys(t *testing.T) {
	one, same, other := sampleInvitation("10.0.0.1:1"), sampleInvitation("10.0.0.1:1"), sampleInvitation("10.0.0.1:1")
	same.Secret = one.Secret
	elsewhere := one
	elsewhere.Root[0]++
	keys := one.Keys()
	if !reflect.DeepEqual(keys, same.Keys()) {
		t.Error("one secret gives two sets of keys")
	}
	for _, foreign := range []Keys{other.Keys(), elsewhere.Keys()} {
		if foreign.PreambleKey == keys.PreambleKey || foreign.KeeperKey == keys.KeeperKey || bytes.Equal(foreign.HostKey, keys.HostKey) {
			t.Error("two invitations share a key")
		}
		if preamble := foreign.NewPreamble(); keys.IsPreamble(preamble) {
			t.Error("a preamble with another invitation is taken for one with this")
		}
	}
	preamble := keys.NewPreamble()
	if !keys.IsPreamble(preamble) || preamble == keys.NewPreamble() {
		t.Error("a preamble is not recognised, or two are the same")
	}
	for i := range preamble {
		damaged := preamble
		damaged[i] ^= 1
		if keys.IsPreamble(damaged) {
			t.Errorf("a preamble is recognised with byte %d changed", i)
		}
	}
}

// parseLine parses a text that is exactly one invitation line.
func parseLine(text string) (Invitation, error) {
	raw, err := decodeLine(text)
	if err != nil {
		return Invitation{}, err
	}
	return parseInvitation(raw)
}
