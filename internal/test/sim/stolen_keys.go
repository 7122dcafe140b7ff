//go:build linux

package sim

import (
	"context"
	"net/netip"
	"os"
	"strings"
	"time"

	homes "github.com/secgossip/secgossip/home"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// forgeWithKeeperKeys replaces the agent of a keeper with a program of the attacker. That program signs a value in the
// name of the listed client, and fires a genuine event again. checkProtectedRun notices if either starts a run.
func (s *step) forgeWithKeeperKeys() {
	s.foundCluster(plainTraits(3, 2))
	s.protectHandler()
	honest, stolen, token := s.members[0], s.members[1], s.admin.readToken()
	stolen.killAgent()

	var genuine secgossip.Event
	s.users.Go(func() {
		time.Sleep(s.healingTime() / 2)
		s.admin.mustRun("",
			addressTo(honest, []string{"event", "--no-wait", protectedName, s.signInput("event", 0)})...)
	})
	stolen.runOwnNode(honest, func(e secgossip.Event) { genuine = e }, func(node *secgossip.Node) error {
		forged := rpcauth.ValueRequest{Name: protectedName, Text: []byte("evil")}
		_, err := node.SetValueFor(context.Background(), token, forged)
		return err
	})
	honest.cutPower()
	honest.startAgent()
	stolen.runOwnNode(s.members[2], nil, func(node *secgossip.Node) error {
		_, err := node.Fire(genuine.Raw, token.Key)
		return err
	})

	r := s.admin.runCommand("", addressTo(honest, []string{"get", protectedName})...)
	s.expectf("refused runs are reported", strings.Contains(r.stdout, "set it again"), "got %v, want a refusal", r)
	s.expectf("listed clients run", len(honest.protectedInputs) == 1, "got %q, want one run", honest.protectedInputs)
}

// readToken returns the token of a client. Each keeper receives that token with the client's calls.
func (m machine) readToken() (token *rpcauth.Token) {
	m.Do(func() {
		text, err := os.ReadFile(home + "/client/token")
		must(err)
		raw, err := rpcauth.ParseTokenText(strings.TrimSpace(string(text)))
		must(err)
		token, err = rpcauth.InspectToken(raw)
		must(err)
	})
	return token
}

// runOwnNode runs a node with the keys of h, but without its state, and calls attack when the node is a member.
func (h *host) runOwnNode(seed *host, onEvent func(secgossip.Event), attack func(*secgossip.Node) error) {
	<-h.Start(func() int {
		keys, err := homes.Home(home).LoadNode(homes.Unlock{})
		must(err)
		node, err := secgossip.New(secgossip.Config{
			Identity: keys.Identity, Trust: keys.Trust, Keyring: keys.Keyring,
			Bind: netip.AddrPortFrom(h.Addr, 7946), Observer: secgossip.Callbacks{OnEvent: onEvent},
		})
		must(err)
		_, err = node.Join(context.Background(), []string{seed.Addr.String()})
		must(err)
		time.Sleep(goodHealingTime)
		must(attack(node))
		time.Sleep(goodHealingTime)
		return 0
	}).Done
}
