package field

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// examine runs `doctor` on a host and returns each finding as "CHECK: PROBLEM -> NEXT STEP".
func (f *field) examine(ctx context.Context, h *host) (found []string, err error) {
	out, err := f.Lab.Run(ctx, lab.Command{Args: []string{"--home", f.PathOf(h.name), "--json", "doctor"}, Prefix: h.Namespace.Prefix()})
	if refusal, ok := errors.AsType[*lab.CommandError](err); ok && refusal.Code == 1 { // exit code 1 means that there are findings
		err = nil
	}
	if err != nil {
		return nil, err
	}
	var view struct {
		Findings []struct{ Check, What, Next string }
	}
	if err := json.Unmarshal([]byte(out), &view); err != nil {
		return nil, fmt.Errorf("%w: %q", err, out)
	}
	for _, one := range view.Findings {
		found = append(found, one.Check+": "+one.What+" -> "+one.Next)
	}
	return found, nil
}

// doctor asks other members to contact the host, and names the kind of traffic that is blocked.
func TestDoctorNamesWhyAHostIsUnreachable(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b", "c")
	a, b, c := f.add("a", "203.0.113.1/24", "2001:db8::1/64"), f.add("b", "203.0.113.2/24", "2001:db8::2/64"), f.add("c", "203.0.113.3/24")
	f.start(a, "[::]:7946")
	f.start(b, "[::]:7946", "--join", a.gossipAddr())
	f.start(c, c.gossipAddr(), "--join", a.gossipAddr())
	f.awaitAlive()
	for _, fault := range []struct{ rules, want string }{
		{"udp dport 7946 ip saddr 203.0.113.0/24 drop", "network: no UDP traffic from other hosts reaches this host at 203.0.113.2:7946"},
		{"tcp dport 7946 ip saddr 203.0.113.0/24 drop", "network: other hosts cannot open a TCP connection to this host at 203.0.113.2:7946"},
		{"udp dport 7946 meta length 1000-65535 drop", "network: small UDP packets from other hosts reach this host at 203.0.113.2:7946, but 1,244-byte packets do not"},
		{"meta l4proto { tcp, udp } th dport 7946 ip6 saddr 2001:db8::/64 drop", "network: no other host reaches this host at [2001:db8::2]:7946 over UDP or TCP"},
	} {
		f.filter(b, "input", fault.rules)
		f.await(lab.Patience, func(ctx context.Context) error {
			found, err := f.examine(ctx, b)
			if err == nil && !strings.Contains(strings.Join(found, "\n"), fault.want) {
				err = fmt.Errorf("with %s: found %q, want %s", fault.rules, found, fault.want)
			}
			return err
		})
		f.must(b.Unfilter(t.Context()))
	}
	f.await(2*lab.Patience, func(ctx context.Context) error {
		found, err := f.examine(ctx, b)
		if err == nil && len(found) > 0 {
			err = fmt.Errorf("without a filter: %q", found)
		}
		return err
	})

	// b advertises the address of c, as with copied settings, so members that dial b reach c. b uses only IPv4,
	// because doctor suggests only an address of the advertised family.
	f.must(b.Stop())
	b.Gossip = b.gossipAddr()
	f.must(os.WriteFile(f.PathOf("b")+"/config.yaml", []byte("advertise: ["+c.Addrs[0].Addr().String()+"]\n"), 0o600))
	f.must(f.Start(t.Context(), b.Node))
	f.await(2*lab.Patience, func(ctx context.Context) error {
		found, err := f.examine(ctx, b)
		want, hint := "network: another host answers at 203.0.113.3:7946", "others see it at 203.0.113.2"
		text := strings.Join(found, "\n")
		if err == nil && (!strings.Contains(text, want) || !strings.Contains(text, hint)) {
			err = fmt.Errorf("found %q, want %q and %q", found, want, hint)
		}
		return err
	})
}
