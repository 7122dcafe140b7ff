package runnerclient

import (
	"net"
	"testing"

	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// The runner receives the matching events in order. All other events are acknowledged at once.
func TestRunnerReceivesOnlyEventsThatMatchItsFilter(t *testing.T) {
	for what, test := range map[string]struct {
		wanted *link.EventFilter
		sent   []string
	}{
		"before the runner has said anything": {nil, []string{"deploy", "backup", "deploy"}},
		"handlers for all events":             {&link.EventFilter{All: true}, []string{"deploy", "backup", "deploy"}},
		"a handler for one name":              {&link.EventFilter{Names: []string{"backup"}}, []string{"backup"}},
		"no handler":                          {new(link.EventFilter), nil},
	} {
		t.Run(what, func(t *testing.T) {
			a, b := net.Pipe()
			network, runner := link.New(a, link.Network), link.New(b, link.Runner)
			r := New(network)
			r.UseTrust(new(pki.Trust))
			acknowledged := 0
			r.OnAcknowledged(func(keys ...[16]byte) { acknowledged += len(keys) })
			if test.wanted != nil {
				r.HandleMessage(test.wanted)
			}
			for i, name := range []string{"deploy", "backup", "deploy"} {
				if err := r.Event(secgossip.Event{ID: [16]byte{byte(i)}, Name: name, Raw: []byte(name)}); err != nil {
					t.Fatal(err)
				}
			}
			for _, want := range test.sent {
				m, err := runner.Receive()
				if err != nil {
					t.Fatal(err)
				}
				if got, ok := m.(*link.SignedEvent); !ok || string(got.Raw) != want {
					t.Errorf("the runner got %+v, want %q", m, want)
				}
			}
			if acknowledged != 3-len(test.sent) {
				t.Errorf("%d events acknowledged, want those that were not sent", acknowledged)
			}
			if err := network.Send(new(link.ExitStatus)); err != nil {
				t.Fatal(err)
			}
			if m, err := runner.Receive(); err != nil {
				t.Error(err)
			} else if _, ok := m.(*link.ExitStatus); !ok {
				t.Errorf("the runner also got %+v", m)
			}
			network.Close()
			runner.Close()
		})
	}
}
